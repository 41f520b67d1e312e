//! Decodes numbers in ECS's formats.

use barque_model::Invalid;

/// Decodes a number that must not be negative.
pub(crate) fn unsigned(field: &str, number: i32) -> Result<u32, Invalid> {
    u32::try_from(number).map_err(|_| Invalid::client(format!("{field} must not be negative: {number}.")))
}

/// Decodes an optional number that must not be negative.
pub(crate) fn optional(field: &str, number: Option<i32>) -> Result<Option<u32>, Invalid> {
    number.map(|number| unsigned(field, number)).transpose()
}

/// Decodes a port number. 0 requests a dynamic port.
pub(crate) fn port(field: &str, number: i32) -> Result<u16, Invalid> {
    u16::try_from(number)
        .map_err(|_| Invalid::client(format!("{field} must be between 0 and 65535: {number}.")))
}

/// Decodes a task's `cpu`, given in units (`256`) or vCPUs (`.25 vCPU`, `1 vcpu`). One vCPU is 1024 units.
pub(crate) fn cpu_units(text: &str) -> Result<u32, Invalid> {
    quantity(text, "vcpu", 1024).ok_or_else(|| {
        Invalid::client(format!("Invalid 'cpu' setting for task: '{text}' is not a number of CPU units."))
    })
}

/// Decodes a task's `memory`, given in MiB (`512`) or GiB (`.5 GB`, `1gb`).
pub(crate) fn memory_mib(text: &str) -> Result<u32, Invalid> {
    quantity(text, "gb", 1024).ok_or_else(|| {
        Invalid::client(format!("Invalid 'memory' setting for task: '{text}' is not a number of MiB."))
    })
}

/// Parses an integer, or a decimal followed by `unit` and multiplied by `scale`. Uses exact integer
/// arithmetic.
fn quantity(text: &str, unit: &str, scale: u32) -> Option<u32> {
    let text = text.trim().to_ascii_lowercase();
    let Some(number) = text.strip_suffix(unit) else { return integer(&text) };
    let (integer_part, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    if integer_part.is_empty() && fraction.is_empty() {
        return None;
    }
    let units = if integer_part.is_empty() { 0 } else { integer(integer_part)? }.checked_mul(scale)?;
    if fraction.is_empty() {
        return Some(units);
    }
    // Limiting the fraction to six digits keeps the product within 64 bits.
    if fraction.len() > 6 {
        return None;
    }
    let digits = u64::from(integer(fraction)?) * u64::from(scale);
    let divisor = 10_u64.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    (digits % divisor == 0).then(|| u32::try_from(digits / divisor).ok()).flatten()?.checked_add(units)
}

fn integer(text: &str) -> Option<u32> {
    text.bytes().all(|digit| digit.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_task_sizes_like_ecs() {
        let cases = [
            ("256", Some(256)),
            (" 1024 ", Some(1024)),
            ("1 vCPU", Some(1024)),
            ("1vcpu", Some(1024)),
            (".25 vCPU", Some(256)),
            ("0.5 VCPU", Some(512)),
            ("1.5 vcpu", Some(1536)),
            ("2.vcpu", Some(2048)),
            ("0.3 vCPU", None),
            ("vCPU", None),
            (". vcpu", None),
            ("", None),
            ("-1", None),
            ("+1", None),
            ("1e3", None),
            ("4294967296", None),
            ("4194304 vcpu", None),
            ("0.0000001 vcpu", None),
            ("1.5", None),
        ];
        for (text, units) in cases {
            assert_eq!(cpu_units(text).ok(), units, "{text:?}");
        }
        assert_eq!(memory_mib("2GB").ok(), Some(2048));
        assert_eq!(memory_mib("0.5 gb").ok(), Some(512));
    }
}
