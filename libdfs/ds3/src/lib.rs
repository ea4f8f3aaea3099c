//! libds3: buckets and objects on DFS, with the C API of `daos_s3.h`.
