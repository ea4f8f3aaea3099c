//! Places in a store as text.
//!
//! What is printed can be given back: text keys stand as they are with `\` before `/`, `{`, `[` and `\`, all others as
//! `{uint64:0x...}` or `{bin:0x...}`.

use daos_common::ids::KeyOrder;
use daos_common::{Der, ObjectId, Recx, Result, UnitOid, hex};
use daos_vos::{Item, TreePlace, VosPool};

/// A place that exists, and what is named below its akey.
#[derive(Clone, Debug, Default)]
pub struct Target {
    pub place: TreePlace,
    pub version: Option<Named>,
}

/// What a path names below an akey.
#[derive(Clone, Debug, PartialEq)]
pub enum Named {
    /// The version of a value or extent with this number.
    Version(Item),
    /// Records of an array.
    Records(Recx),
}

/// An object's id as text.
pub fn object_text(object: UnitOid) -> String {
    format!("{}.{}.{}", object.oid, object.shard, object.layout)
}

/// A key as text.
pub fn key_text(order: KeyOrder, key: &[u8]) -> String {
    if order == KeyOrder::Integer
        && let Ok(bytes) = <[u8; 8]>::try_from(key)
    {
        return format!("{{uint64:{:#x}}}", u64::from_le_bytes(bytes));
    }
    match std::str::from_utf8(key) {
        Ok(text) if !text.chars().any(char::is_control) => {
            let plain = text.chars().flat_map(|it| r"\/{[".contains(it).then_some('\\').into_iter().chain([it]));
            plain.collect()
        }
        _ => format!("{{bin:0x{}}}", hex::encode(key)),
    }
}

/// The parts of a path between slashes, escapes left as they are.
fn parts(path: &str) -> Vec<&str> {
    let (mut parts, mut start, mut escaped) = (Vec::new(), 0, false);
    for (at, letter) in path.char_indices() {
        if letter == '/' && !escaped {
            parts.push(&path[start..at]);
            start = at + 1;
        }
        escaped = letter == '\\' && !escaped;
    }
    parts.push(&path[start..]);
    parts.retain(|part| !part.is_empty());
    parts
}

fn bad(what: &str, text: &str) -> daos_common::Error {
    Der::INVAL.err(format!("{text:?} is no {what}"))
}

fn number(text: &str) -> Option<u64> {
    match text.trim().strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok(),
        None => text.trim().parse().ok(),
    }
}

fn in_braces(text: &str) -> Option<&str> {
    text.strip_prefix('{')?.strip_suffix('}')
}

/// A key from text.
///
/// # Errors
/// `INVAL`.
pub fn parse_key(text: &str) -> Result<Vec<u8>> {
    if let Some((kind, value)) = in_braces(text).and_then(|inner| inner.split_once(':')) {
        return typed_key(kind.trim(), value.trim()).ok_or_else(|| bad("key", text));
    }
    let (mut key, mut letters) = (String::new(), text.char_indices());
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => key.extend(letters.next().map(|(_, letter)| letter)),
            '{' => {
                let len = in_braces(&text[at..]).and_then(number).filter(|len| *len != 0 && *len <= 1 << 20);
                let mut key = key.into_bytes();
                key.resize(len.ok_or_else(|| bad("key", text))? as usize, 0);
                return Ok(key);
            }
            letter => key.push(letter),
        }
    }
    Ok(key.into_bytes())
}

fn typed_key(kind: &str, value: &str) -> Option<Vec<u8>> {
    // The length in `bin(4)` is that of the digits.
    let kind = kind.split('(').next().unwrap_or(kind);
    Some(match kind {
        "uint8" => u8::try_from(number(value)?).ok()?.to_le_bytes().to_vec(),
        "uint16" => u16::try_from(number(value)?).ok()?.to_le_bytes().to_vec(),
        "uint32" => u32::try_from(number(value)?).ok()?.to_le_bytes().to_vec(),
        "uint64" => number(value)?.to_le_bytes().to_vec(),
        "bin" => hex::decode(value.strip_prefix("0x")?).filter(|key| !key.is_empty())?,
        _ => return None,
    })
}

fn parse_object(text: &str) -> Option<UnitOid> {
    let numbers: Vec<u64> = text.split('.').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let (hi, lo, shard, layout) = match numbers[..] {
        [hi, lo] => (hi, lo, 0, 0),
        [hi, lo, shard, layout] => (hi, lo, shard, layout),
        _ => return None,
    };
    Some(UnitOid { oid: ObjectId { lo, hi }, shard: shard.try_into().ok()?, layout: layout.try_into().ok()? })
}

fn parse_records(text: &str) -> Option<Recx> {
    let inner = in_braces(text).or_else(|| text.strip_prefix('[')?.strip_suffix(']'))?;
    let (first, last) = inner.split_once('-')?;
    let (first, last) = (number(first)?, number(last)?);
    Some(Recx { idx: first, nr: last.checked_sub(first)?.checked_add(1)? })
}

/// What a path names; a number in brackets is looked up in the store.
///
/// # Errors
/// `INVAL`: no path; `NONEXIST`: a number beyond the last.
pub fn parse(pool: &VosPool, path: &str) -> Result<Target> {
    let mut target = Target::default();
    for part in parts(path) {
        if target.version.is_some() {
            return Err(Der::INVAL.err(format!("{path:?} goes on behind a value")));
        }
        let index = part.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).and_then(number);
        match index {
            Some(index) => {
                let item = nth(pool, &target.place, index)?;
                step(&mut target, item);
            }
            None => name(&mut target, part)?,
        }
    }
    Ok(target)
}

fn nth(pool: &VosPool, place: &TreePlace, index: u64) -> Result<Item> {
    let (mut at, mut found) = (0, None);
    pool.inspect().items(place, &mut |item| {
        found = (at == index).then_some(item);
        at += 1;
        found.is_none()
    })?;
    found.ok_or_else(|| Der::NONEXIST.err(format!("number {index} below {place}, which has {at}")))
}

/// Goes on to an item below.
pub fn step(target: &mut Target, item: Item) {
    let place = &mut target.place;
    match item {
        Item::Container(container) => place.container = Some(container),
        Item::Object { oid, .. } => place.object = Some(oid),
        Item::Key { key, .. } if place.dkey.is_none() => place.dkey = Some(key),
        Item::Key { key, .. } => place.akey = Some(key),
        version => target.version = Some(Named::Version(version)),
    }
}

fn name(target: &mut Target, text: &str) -> Result<()> {
    let place = &mut target.place;
    if place.container.is_none() {
        place.container = Some(text.parse().map_err(|_| bad("UUID of a container", text))?);
    } else if place.object.is_none() {
        place.object = Some(parse_object(text).ok_or_else(|| bad("object (HI.LO.SHARD.LAYOUT)", text))?);
    } else if place.dkey.is_none() {
        place.dkey = Some(parse_key(text)?);
    } else if place.akey.is_none() {
        place.akey = Some(parse_key(text)?);
    } else {
        target.version = Some(Named::Records(parse_records(text).ok_or_else(|| bad("extent {FIRST-LAST}", text))?));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what is printed is read back as the same key, whatever bytes it has.
    #[test]
    fn keys_come_back() {
        let keys: [&[u8]; 9] =
            [b"plain", b"a/b", br"\", b"{x}", b"[3]", b"with\0", b"\xff\x00", "t\u{e4}nk".as_bytes(), b"8 bytes."];
        for order in [KeyOrder::Hashed, KeyOrder::Integer, KeyOrder::Lexical] {
            for key in keys {
                let text = key_text(order, key);
                assert_eq!(parts(&format!("x/{text}/y")), ["x", &text[..], "y"]);
                assert_eq!(parse_key(&text).unwrap(), key, "{text}");
            }
        }
    }

    /// Aim: upstream's ways to write keys and extents mean what they do there, and nonsense is refused.
    #[test]
    fn written_by_hand() {
        assert_eq!(parse_key("akey{5}").unwrap(), b"akey\0");
        assert_eq!(parse_key("{uint32: 123456}").unwrap(), 123_456u32.to_le_bytes());
        assert_eq!(parse_key("{bin(2):0x1a2b}").unwrap(), [0x1a, 0x2b]);
        for text in ["{uint8:256}", "{bin:0x1}", "{bin:0x}", "{bin:0x1é}", "{odd:1}", "a{x}", "a{0}", "{"] {
            assert!(parse_key(text).is_err(), "{text}");
        }
        assert_eq!(parse_records("{0-1023}"), Some(Recx { idx: 0, nr: 1024 }));
        assert_eq!(parse_records("[7-7]"), Some(Recx { idx: 7, nr: 1 }));
        assert_eq!((parse_records("{8-7}"), parse_records("{0-18446744073709551615}")), (None, None));
        assert_eq!(parse_object("5.6.7.2").map(object_text).as_deref(), Some("5.6.7.2"));
        assert_eq!((parse_object("5"), parse_object("5.6.4294967296.0")), (None, None));
    }
}
