//! Bytes as hexadecimal digits.

/// Two lower-case digits for each byte.
pub fn encode(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digit = |value: u8| char::from(DIGITS[usize::from(value)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

/// The bytes that pairs of digits, in either case, stand for; `None` if the text is anything else.
pub fn decode(digits: impl AsRef<[u8]>) -> Option<Vec<u8>> {
    let (pairs, []) = digits.as_ref().as_chunks::<2>() else { return None };
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|value| value as u8);
    pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: every byte survives the round trip, and only whole pairs of digits are read.
    #[test]
    fn round_trip() {
        let all: Vec<u8> = (0..=u8::MAX).collect();
        assert_eq!(encode(&[0x00, 0x1f, 0xa0]), "001fa0");
        assert_eq!(decode(encode(&all).to_uppercase()), Some(all));
        assert_eq!(decode(""), Some(Vec::new()));
        for text in ["1", "1g", "+1", "é"] {
            assert_eq!(decode(text), None, "{text}");
        }
    }
}
