//! `libds3.so`: users, buckets, objects and multipart uploads on DFS, with the C API of `daos_s3.h`.
//!
//! Called by Ceph's gateway. It speaks no S3 and checks no S3 rights; what the gateway knows of each thing is an opaque *record*. The
//! stored layout is upstream's:
//!
//! | thing | stored as | its record |
//! |---|---|---|
//! | bucket | a POSIX container with that label | container attribute `rgw_info` |
//! | object | the file whose path is the key | xattr `rgw_entry` |
//! | latest version | symlink `KEY[latest]` to its sibling `KEY[INSTANCE]` | |
//! | user | file `users/NAME` of the container `_METADATA` | its contents |
//! | access ID, address | symlinks `access_keys/ID` and `emails/ADDRESS` there, to `../users/NAME` | |
//! | upload | directory `multipart/BUCKET/ID` there, with the key in xattr `rgw_key` | xattr `rgw_entry` |
//! | part | file in that, named by its number in six digits | xattr `rgw_part` |

daos_export::stubs!();

mod buckets;
mod exports;
mod keys;
mod listing;
mod mount;
mod objects;
mod page;
mod store;
mod uploads;
mod users;
