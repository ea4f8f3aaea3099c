//! Text files that people write: configurations and access control lists, however an editor has saved them.

use daos_common::{Der, Error, Result};
use std::io::Read;
use std::path::Path;

/// Largest file that is read.
const BYTES_MAX: u64 = 16 << 20;

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark: without the mark, and with line feeds as line ends.
///
/// # Errors
/// What the file system says; `INVAL`: it is too large, or in another encoding. The caller adds the path.
pub fn read(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    std::fs::File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(Error::from)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(Der::INVAL.err(format!("it is larger than {} MiB", BYTES_MAX >> 20)));
    }
    decode(&bytes)
}

fn decode(bytes: &[u8]) -> Result<String> {
    let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| match rest.as_chunks::<2>() {
        (pairs, []) => String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>()).ok(),
        _ => None,
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        // Comments of old files are often in Latin-1; elsewhere such a byte is refused below.
        _ => Some(String::from_utf8_lossy(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)).into_owned()),
    };
    let text = text.ok_or_else(|| Der::INVAL.err("it is damaged UTF-16; save it as UTF-8"))?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // Without a mark, UTF-16 is full of zeros. A no-break space comes with text that is copied from a page, and looks like a space.
    let is_wrong = |c: char| matches!(c, '\0' | '\u{a0}' | '\u{200b}' | '\u{feff}' | char::REPLACEMENT_CHARACTER);
    for (index, line) in text.lines().enumerate() {
        let code = if line.trim_start().starts_with('#') { "" } else { line.split(" #").next().unwrap_or(line) };
        if let Some(found) = code.chars().find(|c| is_wrong(*c)) {
            let what = match found {
                '\0' | char::REPLACEMENT_CHARACTER => "isn't UTF-8; save the file as that".to_owned(),
                _ => format!("has the invisible character {}; type it anew", found.escape_unicode()),
            };
            return Err(Der::INVAL.err(format!("line {} {what}", index + 1)));
        }
    }
    Ok(text.replace('\0', ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what editors save reads the same, and what would be misread is refused with its line.
    #[test]
    fn encodings_and_line_ends() {
        let text = "name: tänk\nport: 1\n";
        let windows = text.replace('\n', "\r\n");
        let wide = |unit: fn(u16) -> [u8; 2]| format!("\u{feff}{windows}").encode_utf16().flat_map(unit).collect();
        let marked = format!("\u{feff}{windows}").into_bytes();
        for bytes in [marked, text.replace('\n', "\r").into_bytes(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).unwrap(), text);
        }
        assert!(decode(b"# M\xfcller\nport: 1 # \xe4\n").unwrap().contains("port: 1"));
        for bytes in [&b"a: 1\nname: t\xe4nk"[..], "a: 1\nport:\u{a0}1".as_bytes(), b"a\nb\0"] {
            assert!(decode(bytes).unwrap_err().message().starts_with("line 2 "));
        }
    }
}
