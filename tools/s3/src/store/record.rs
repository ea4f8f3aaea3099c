//! The record: what S3 knows of an object beyond its bytes, as JSON in the extended attribute `user.s3`.
//!
//! | field | of | what |
//! |---|---|---|
//! | `version` | all | 1. A record of another version, or one that doesn't parse, counts as none. |
//! | `attributes` | objects, uploads | headers and user metadata |
//! | `stamp`, `content` | files | ETag, checksum and parts, and the [`stamp`] of the bytes that they describe |
//! | `implicit` | directories | made for a key below it, and removed with the last one unless a mount has changed it |
//! | `marker` | directories | it is an object, too: its key with a slash was put |
//! | `upload` | directories of uploads | key, user and checksum algorithm |
//!
//! Other clients write files without knowing of the record, and copy it to other files. So `content` counts only while the stamp is
//! the file's; else the ETag is made of the stamp itself.

use daos_common::{ObjectId, hex};
use daos_dfs::errno::{Errno, Result};
use daos_dfs_objects::Entry;
use s3s::crypto::{Checksum as _, Md5};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const VERSION: u32 = 1;
/// User metadata in which rclone, s3fs-fuse, s3cmd and mc keep a file's time and MD5: they would skip a file that a mount has changed.
const ABOUT_CONTENT: [&str; 4] = ["mtime", "md5chksum", "s3cmd-attrs", "mc-attrs"];

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// Of the format; [`Record::pack`] sets it.
    pub version: u32,
    /// What the client has sent with the object.
    pub attributes: Attributes,
    /// Of the bytes that `content` is about.
    pub stamp: String,
    /// Sums of the bytes.
    pub content: Content,
    /// The gateway has made this directory.
    pub implicit: bool,
    /// This directory is an object.
    pub marker: bool,
    /// This directory has the parts of an upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload: Option<Intent>,
}

/// What comes with an object, and goes back with it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Attributes {
    /// `content-type` and the like.
    pub headers: BTreeMap<String, String>,
    /// `x-amz-meta-*`, without that prefix.
    pub metadata: BTreeMap<String, String>,
}

/// What is true of one version of the bytes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Content {
    /// Without quotes; `None` if no MD5 was computed.
    pub etag: Option<String>,
    /// The checksum that the client has asked for.
    pub checksum: Option<Checksum>,
    /// The multipart upload that has made it.
    pub upload_id: Option<String>,
    /// Its parts, as runs of a size and a count; none if they were too many.
    pub parts: Vec<(u64, u32)>,
}

/// A checksum as S3 writes it: base64, and `-N` behind one that is made of those of N parts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Checksum {
    /// How it is computed.
    pub algorithm: Algorithm,
    /// The text.
    pub value: String,
}

/// S3's checksum algorithms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
}

/// What a multipart upload is to become.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Intent {
    /// The object's key.
    pub key: String,
    /// Who has begun it.
    pub user: String,
    /// Of the parts' checksums and the object's.
    pub algorithm: Option<Algorithm>,
    /// The object's checksum is made of those of the parts, not of its bytes.
    pub composite: bool,
}

impl Record {
    /// The stored form.
    ///
    /// # Errors
    /// EINVAL: it can't be written as JSON.
    pub fn pack(&self) -> Result<Vec<u8>> {
        serde_json::to_vec(&Record { version: VERSION, ..self.clone() }).map_err(|_| Errno(libc::EINVAL))
    }

    /// From the stored form; the empty record for anything else, since users of a mount can set the attribute.
    pub fn unpack(bytes: &[u8]) -> Record {
        serde_json::from_slice(bytes).ok().filter(|record: &Record| record.version == VERSION).unwrap_or_default()
    }

    /// That of an entry.
    pub fn of(entry: &Entry) -> Record {
        Record::unpack(entry.record.as_deref().unwrap_or_default())
    }

    /// Without what isn't true of the bytes that have this stamp.
    pub fn valid_for(mut self, stamp: &str) -> Record {
        if self.stamp != stamp {
            self.content = Content::default();
            self.attributes.metadata.retain(|name, _| !ABOUT_CONTENT.contains(&name.as_str()));
        }
        self
    }
}

/// Names the bytes of a file: its object, the epoch of the last write to that, and its size.
pub fn stamp(oid: ObjectId, epoch: u64, size: u64) -> String {
    format!("{:x}.{:x}.{epoch:x}.{size:x}", oid.hi, oid.lo)
}

/// The ETag of bytes whose MD5 isn't known. It has the form of a multipart upload's, which clients don't take for an MD5.
pub fn opaque_etag(stamp: &str) -> String {
    format!("{}-1", hex::encode(&Md5::checksum(stamp.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a record of version 1 stays readable, and tells nothing of bytes that it wasn't made for.
    #[test]
    fn version_1() {
        let stored = br#"{"version":1,"attributes":{"headers":{"content-type":"a/b"},"metadata":{"k":"v","mtime":"1"}},
            "stamp":"1.2.3.4","content":{"etag":"e","checksum":{"algorithm":"CRC64NVME","value":"c"},"upload_id":"u",
            "parts":[[5,2]]},"implicit":true,"marker":true,
            "upload":{"key":"k","user":"u","algorithm":"SHA1","composite":true}}"#;
        let record = Record::unpack(stored);
        let json = |bytes: &[u8]| serde_json::from_slice::<serde_json::Value>(bytes).unwrap();
        assert_eq!(json(&record.pack().unwrap()), json(stored));
        assert_eq!(record.clone().valid_for(&stamp(ObjectId { hi: 1, lo: 2 }, 3, 4)), record);
        let changed = record.valid_for("1.2.5.4");
        assert_eq!(changed.content, Content::default());
        assert_eq!(changed.attributes.metadata.keys().collect::<Vec<_>>(), ["k"]);
        for other in [&br#"{"version":2,"marker":true}"#[..], b"\xff", b""] {
            assert_eq!(Record::unpack(other), Record::default());
        }
    }
}
