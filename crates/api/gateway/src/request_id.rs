//! UUIDs, for the IDs of messages, sessions and attachments.

/// Generates a random version 4 UUID as an integer.
pub(crate) fn random() -> u128 {
    let number: u128 = rand::random();
    number & !(0xf << 76) & !(3 << 62) | 4 << 76 | 2 << 62
}

/// Formats an integer as a UUID.
pub(crate) fn uuid(number: u128) -> String {
    let hex = format!("{number:032x}");
    let (a, b, c, d, e) = (&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]);
    format!("{a}-{b}-{c}-{d}-{e}")
}
