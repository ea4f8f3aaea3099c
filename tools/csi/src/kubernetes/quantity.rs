//! Kubernetes' quantities: a decimal number with a suffix such as `Gi`, `M`, `m` or `e9`.

/// A quantity in whole bytes, rounded up; `None` if it is none, is negative or doesn't fit.
pub fn bytes(text: &str) -> Option<i64> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let (number, suffix) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let step = |suffixes: &[&str]| suffixes.iter().position(|it| *it == suffix).map(|index| index as i32);
    let binary_step = step(&["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]);
    let exponent = match step(&["n", "u", "m", "", "k", "M", "G", "T", "P", "E"]) {
        Some(step) => 3 * step - 9,
        None if binary_step.is_some() => 0,
        None => suffix.strip_prefix(['e', 'E'])?.parse().ok()?,
    };
    let exponent = exponent.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let value = digits.checked_mul(1 << (10 * binary_step.unwrap_or(0)))?;
    let power = 10u128.checked_pow(exponent.unsigned_abs())?;
    i64::try_from(if exponent < 0 { value.div_ceil(power) } else { value.checked_mul(power)? }).ok()
}

#[cfg(test)]
mod tests {
    /// Aim: every form is exact, and what isn't a size is refused.
    #[test]
    fn quantities() {
        let good = [
            ("1", 1),
            ("+2k", 2000),
            ("1.5Gi", 3 << 29),
            (".5Ki", 512),
            ("7Ei", 7 << 60),
            ("1E", 10i64.pow(18)),
            ("12E6", 12_000_000),
            ("15e-1", 2),
            ("107374182400m", 107_374_183),
            ("9223372036854775807", i64::MAX),
        ];
        for (text, bytes) in good {
            assert_eq!(super::bytes(text), Some(bytes), "{text}");
        }
        for text in ["", "Gi", "-1", "1GB", "1K", "1.2.3", "8Ei", "1e99", "1e", "1.0e-2147483648", "1 Gi"] {
            assert_eq!(super::bytes(text), None, "{text}");
        }
    }
}
