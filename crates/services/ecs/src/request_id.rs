//! UUIDs, for the IDs of messages, sessions and attachments.

/// Generates a random version 4 UUID as an integer.
pub(crate) fn random() -> u128 {
    let number: u128 = rand::random();
    number & !(0xf << 76) & !(3 << 62) | 4 << 76 | 2 << 62
}

/// Formats an integer as a UUID.
pub(crate) fn uuid(number: u128) -> String {
    let hex = format!("{number:032x}");
    let a = &hex[..8];
    let b = &hex[8..12];
    let c = &hex[12..16];
    let d = &hex[16..20];
    let e = &hex[20..];
    format!("{a}-{b}-{c}-{d}-{e}")
}
