//! libds3.
