//! Lists of keys: in memory one behind the other, so that a list of any length takes two allocations; on the wire as a
//! `Vec<Vec<u8>>`.

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;
use std::fmt;

/// Keys in order.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Keys {
    bytes: Vec<u8>,
    /// Where each ends.
    ends: Vec<usize>,
}

impl Keys {
    /// None yet, and room for so many, of so many bytes in all.
    pub fn with_capacity(keys: usize, bytes: usize) -> Keys {
        Keys { bytes: Vec::with_capacity(bytes), ends: Vec::with_capacity(keys) }
    }

    /// Cuts bytes into keys of these lengths; `None` if they are longer than the bytes.
    pub fn cut(mut bytes: Vec<u8>, lengths: impl Iterator<Item = u64>) -> Option<Keys> {
        let mut end = 0usize;
        let mut ends = Vec::with_capacity(lengths.size_hint().0);
        for length in lengths {
            end = end.checked_add(usize::try_from(length).ok()?).filter(|end| *end <= bytes.len())?;
            ends.push(end);
        }
        bytes.truncate(end);
        Some(Keys { bytes, ends })
    }

    /// Adds a key.
    #[inline]
    pub fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
    }

    /// Adds those of another list.
    pub fn append(&mut self, other: Keys) {
        if self.is_empty() {
            *self = other;
            return;
        }
        let before = self.bytes.len();
        self.bytes.extend_from_slice(&other.bytes);
        self.ends.extend(other.ends.iter().map(|end| before + end));
    }

    /// Number of keys.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// There are none.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The bytes of all, one behind the other.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> + ExactSizeIterator + Clone {
        let start = |index: usize| index.checked_sub(1).map_or(0, |before| self.ends[before]);
        self.ends.iter().enumerate().map(move |(index, end)| &self.bytes[start(index)..*end])
    }

    /// The key at an index.
    pub fn get(&self, index: usize) -> Option<&[u8]> {
        let start = index.checked_sub(1).map_or(Some(&0), |before| self.ends.get(before))?;
        self.bytes.get(*start..*self.ends.get(index)?)
    }

    /// At most so many keys from an index on.
    pub fn part(&self, first: usize, count: usize) -> Keys {
        let (before, ends) = self.ends.split_at(first.min(self.len()));
        let (start, ends) = (before.last().copied().unwrap_or(0), &ends[..count.min(ends.len())]);
        let bytes = self.bytes[start..ends.last().copied().unwrap_or(start)].to_vec();
        Keys { bytes, ends: ends.iter().map(|end| end - start).collect() }
    }

    /// The keys, each by itself.
    pub fn to_vecs(&self) -> Vec<Vec<u8>> {
        self.iter().map(<[u8]>::to_vec).collect()
    }

    /// The last key.
    pub fn last(&self) -> Option<&[u8]> {
        self.iter().next_back()
    }
}

impl<K: AsRef<[u8]>> FromIterator<K> for Keys {
    fn from_iter<I: IntoIterator<Item = K>>(keys: I) -> Keys {
        let mut all = Keys::default();
        keys.into_iter().for_each(|key| all.push(key.as_ref()));
        all
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(Bytes::new)).finish()
    }
}

impl Serialize for Keys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter().map(Bytes::new))
    }
}

impl<'de> Deserialize<'de> for Keys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Keys, D::Error> {
        struct Collect;

        impl<'de> Visitor<'de> for Collect {
            type Value = Keys;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("keys")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut keys: A) -> Result<Keys, A::Error> {
                // What a peer says about the number is no reason to take much memory.
                let expected = keys.size_hint().unwrap_or(0).min(1024);
                let mut all = Keys::with_capacity(expected, 8 * expected);
                while let Some(key) = keys.next_element::<&Bytes>()? {
                    all.push(key);
                }
                Ok(all)
            }
        }

        deserializer.deserialize_seq(Collect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::stored::{decode, encode};

    /// Aim: the keys come out as they went in, empty ones too, however the list was made; on the wire it is a list of lists.
    #[test]
    fn lists_of_keys() {
        let plain: Vec<Vec<u8>> = vec![b"one".to_vec(), Vec::new(), vec![7; 300], b"four".to_vec()];
        let keys: Keys = plain.iter().collect();
        assert_eq!((keys.len(), keys.last()), (4, Some(&b"four"[..])));
        assert_eq!(keys.to_vecs(), plain);
        assert_eq!([0, 1, 3, 4].map(|index| keys.get(index)), [Some(&b"one"[..]), Some(b""), Some(b"four"), None]);
        let encoded = encode(&plain).unwrap();
        assert_eq!(encode(&keys).unwrap(), encoded);
        assert_eq!(decode::<Keys>(&encoded).unwrap(), keys);
        assert!(decode::<Keys>(&encoded[..encoded.len() - 1]).is_err());
        let (mut joined, rest): (Keys, Keys) = (plain[..2].iter().collect(), plain[2..].iter().collect());
        joined.append(rest);
        assert_eq!(joined, keys);
        let room = [keys.bytes(), &[0; 9]].concat();
        let lengths = plain.iter().map(|key| key.len() as u64);
        assert_eq!(Keys::cut(room.clone(), lengths.clone()).unwrap(), keys);
        assert!(Keys::cut(room, lengths.chain([10])).is_none());
    }
}
