//! Keys: byte strings, mostly short.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use smallvec::SmallVec;
use std::fmt;
use std::ops::Deref;

/// Keys of so many bytes need no memory of their own.
const INLINE_BYTES: usize = 16;

/// A dkey or an akey.
///
/// It stands in messages as a `Vec<u8>` does.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Key(SmallVec<[u8; INLINE_BYTES]>);

impl Clone for Key {
    /// At once: a `SmallVec` clones byte by byte.
    fn clone(&self) -> Key {
        Key::from(&self[..])
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "b\"{}\"", self.escape_ascii())
    }
}

impl From<&[u8]> for Key {
    fn from(bytes: &[u8]) -> Key {
        Key(SmallVec::from_slice(bytes))
    }
}

impl<const N: usize> From<&[u8; N]> for Key {
    fn from(bytes: &[u8; N]) -> Key {
        Key::from(&bytes[..])
    }
}

impl From<Vec<u8>> for Key {
    fn from(bytes: Vec<u8>) -> Key {
        Key(SmallVec::from_vec(bytes))
    }
}

impl From<Key> for Vec<u8> {
    fn from(key: Key) -> Vec<u8> {
        key.0.into_vec()
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Key;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a key")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Key, E> {
                Ok(Key::from(bytes))
            }
        }
        deserializer.deserialize_bytes(Visitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::stored::{decode, encode};

    /// Aim: messages have the same bytes as with a vector, and short and long keys come back.
    #[test]
    fn keys_stand_as_vectors_do() {
        for len in [0, 1, INLINE_BYTES, INLINE_BYTES + 1, 300] {
            let bytes = vec![200u8; len];
            let key = Key::from(&bytes[..]);
            let message = encode(&key).unwrap();
            assert_eq!(message, encode(&bytes).unwrap());
            assert_eq!(decode::<Key>(&message).unwrap(), key);
            assert_eq!((Vec::from(key.clone()), key), (bytes.clone(), Key::from(bytes)));
        }
    }
}
