//! An akey's data in updates and fetches.

/// A run of bytes of an akey whose records are single bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Extent<B> {
    /// Index of the first byte.
    pub index: u64,
    /// The bytes.
    pub bytes: B,
}

/// One akey's new data.
#[derive(Clone, Copy, Debug)]
pub enum UpdateValue<'a> {
    /// A single value.
    Single(&'a [u8]),
    /// Extents of one-byte records.
    Bytes(&'a [Extent<&'a [u8]>]),
}

/// Room for one akey's data; `size` becomes the size found.
#[derive(Debug)]
pub enum FetchValue<'a> {
    /// A single value: room in, bytes found out (`size` may be larger than the room only when the room is empty).
    Single {
        /// Where the value goes; empty asks for the size.
        room: &'a mut [u8],
        /// Size of the value; 0: not there.
        size: usize,
    },
    /// One extent of one-byte records. `found` is false when the akey has no records at all.
    Bytes {
        /// Where the bytes go; parts never written stay as they are.
        extent: Extent<&'a mut [u8]>,
        /// The akey holds records.
        found: bool,
    },
}
