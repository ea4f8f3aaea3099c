//! The container property `data_format`: whether values are stored as they are written, or in frames that clients encrypt and compress.
//!
//! | text | values are |
//! |---|---|
//! | `0`, or no property | stored as written, whatever `encryption` and `compression` say |
//! | `1` | in frames of version 1, not encrypted |
//! | `1:NAME:HEX` | in encrypted frames; `HEX` is the container's data key, wrapped by the master key `NAME` |

use crate::hex;
use crate::types::error::{Der, Result};
use std::fmt;

/// The newest version of frames.
pub const FRAMES: u8 = 1;
/// Bytes of a data key, and of a master key.
pub const KEY_BYTES: usize = 32;
/// Bytes of a wrapped data key: nonce, ciphertext and tag of AES-256-GCM.
pub const WRAPPED_BYTES: usize = 12 + KEY_BYTES + 16;
/// Longest name of a master key.
pub const NAME_BYTES_MAX: usize = 64;

/// How a container's values are stored.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DataFormat {
    /// Version of its frames; 0: it has none.
    pub version: u8,
    /// Its data key, if it is encrypted.
    pub key: Option<WrappedKey>,
}

/// A data key, encrypted with a master key that only agents have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WrappedKey {
    /// Name of the master key.
    pub master: String,
    /// [`WRAPPED_BYTES`] bytes.
    pub bytes: Vec<u8>,
}

impl DataFormat {
    /// Reads the property's text. An empty one stands for a missing property.
    ///
    /// # Errors
    /// `INVAL`: none of the forms above.
    pub fn parse(text: &str) -> Result<DataFormat> {
        match text.split(':').collect::<Vec<_>>()[..] {
            ["" | "0"] => Ok(DataFormat::default()),
            ["1"] => Ok(DataFormat { version: 1, key: None }),
            ["1", master, digits] => {
                check_key_name(master)?;
                let bytes = hex::decode(digits).filter(|bytes| bytes.len() == WRAPPED_BYTES);
                let bytes = bytes.ok_or_else(|| Der::INVAL.err("the wrapped data key is malformed"))?;
                Ok(DataFormat { version: 1, key: Some(WrappedKey { master: master.to_owned(), bytes }) })
            }
            _ => Err(Der::INVAL.err(format!("not a data format of version {FRAMES} or older"))),
        }
    }

    /// For people: without the wrapped key.
    pub fn describe(&self) -> String {
        match (self.version, &self.key) {
            (0, _) => "plain".to_owned(),
            (_, None) => "frames".to_owned(),
            (_, Some(key)) => format!("encrypted frames, master key {}", key.master),
        }
    }
}

impl fmt::Display for DataFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.version)?;
        let Some(key) = &self.key else { return Ok(()) };
        write!(f, ":{}:{}", key.master, hex::encode(&key.bytes))
    }
}

/// Checks the name of a master key. The message leaves the name out: in a malformed key file it may be a key.
///
/// # Errors
/// `INVAL`.
pub fn check_key_name(name: &str) -> Result<()> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        true => Ok(()),
        false => {
            Err(Der::INVAL.err(format!("a key's name has 1 to {NAME_BYTES_MAX} letters, digits, '.', '_' or '-'")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: every form is read back as it was written, and anything else is refused.
    #[test]
    fn forms() {
        let key = WrappedKey { master: "site-2026".to_owned(), bytes: (0..WRAPPED_BYTES as u8).collect() };
        let encrypted = DataFormat { version: 1, key: Some(key) };
        for format in [DataFormat::default(), DataFormat { version: 1, key: None }, encrypted.clone()] {
            assert_eq!(DataFormat::parse(&format.to_string()).unwrap(), format);
        }
        let text = encrypted.to_string();
        for wrong in
            ["2", "1:", "1:a", "1:a:00", &text[..text.len() - 1], &text.replace('-', " "), &text.replace("1:s", "0:s")]
        {
            assert_eq!(DataFormat::parse(wrong).unwrap_err().code(), Der::INVAL, "{wrong}");
        }
    }
}
