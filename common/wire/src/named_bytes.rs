//! `serde_bytes` for a list of named values: the same encoding, but each value is copied in one piece.

use serde::{Deserialize, Deserializer, Serializer};
use serde_bytes::{ByteBuf, Bytes};

pub(crate) fn serialize<S: Serializer>(list: &[(String, Vec<u8>)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(list.iter().map(|(name, value)| (name, Bytes::new(value))))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, Vec<u8>)>, D::Error> {
    let list = Vec::<(String, ByteBuf)>::deserialize(deserializer)?;
    Ok(list.into_iter().map(|(name, value)| (name, value.into_vec())).collect())
}
