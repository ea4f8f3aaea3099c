//! A file that one mount reads at its end while another makes it longer, as by `tail -f`.

use crate::{Place, open};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::io;
use daos_dfs::ops::open::OpenRequest;

/// No record lies in two chunks: such a write is two, with a hole for a moment. Reads do.
const RECORD_BYTES: usize = 16;
const CHUNK_BYTES: u64 = 64;
const FILE_BYTES: u64 = 32_000;

pub fn run() {
    let place = Place::new(false);
    let (writer, reader) = (&place.mount(false), &place.mount(false));
    let (mode, flags, owner) = (libc::S_IFREG | 0o644, libc::O_CREAT | libc::O_RDWR, Ids::of_process());
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: CHUNK_BYTES, target: None, owner };
    let (file, _) = daos_dfs::ops::open::open(writer, &writer.root, b"log", request).expect("a file");
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for offset in (0..FILE_BYTES).step_by(RECORD_BYTES) {
                io::write_at(writer, &file, offset, &[1; RECORD_BYTES]).expect("a record");
            }
        });
        let mut offset = 0;
        while offset < FILE_BYTES {
            // The first read of a handle doesn't know where the end was.
            let file = open(reader, &reader.root, "log", libc::O_RDONLY).expect("the file");
            for _ in 0..3 {
                let (mut room, is_whole) = ([9; 500], writing.is_finished());
                let bytes = io::read_at(reader, &file, offset, &mut room).expect("a read");
                assert!(room[..bytes].iter().all(|byte| *byte == 1), "at {offset}: {:?}", &room[..bytes]);
                offset += bytes as u64;
                assert!(!is_whole || bytes == room.len() || offset == FILE_BYTES, "the file ends at {offset}");
            }
        }
    });
}
