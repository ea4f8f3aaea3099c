//! Reading of arguments.

use daos_common::label::parse_name;
use daos_common::oclass::ObjectClass;
use daos_common::props::{CONT_LAYOUT_UNKNOWN, CONT_LAYOUTS};
use daos_common::size::parse_size;
use daos_common::{Der, ObjectId, Result};

/// Checks that `name` is a label or a UUID.
///
/// # Errors
/// INVAL naming `what` it should be of.
pub fn check_name(name: &str, what: &str) -> Result<()> {
    parse_name(name).map(|_| ()).map_err(|error| error.at(what))
}

/// The number of a container layout by its name, in any case; none given is "unknown".
///
/// # Errors
/// INVAL: no such layout; lists them.
pub fn layout(name: Option<&str>) -> Result<u64> {
    let Some(name) = name else { return Ok(CONT_LAYOUT_UNKNOWN) };
    let found = CONT_LAYOUTS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let names: Vec<&str> = CONT_LAYOUTS.iter().map(|(name, _)| *name).collect();
    match found {
        Some((_, number)) => Ok(*number),
        None => Err(Der::INVAL.err(format!("--type {name:?}: unknown layout (there are: {})", names.join(", ")))),
    }
}

/// The id of an object class by its name; none given is 0, the library's choice.
///
/// # Errors
/// INVAL naming the option.
pub fn class(option: &str, name: Option<&str>) -> Result<u32> {
    name.map_or(Ok(0), |name| ObjectClass::from_name(&name.to_uppercase()).map(ObjectClass::id))
        .map_err(|error| error.at(option))
}

/// The bytes of a chunk; none given is 0, the library's choice.
///
/// # Errors
/// INVAL: not a size over 0.
pub fn chunk_size(text: Option<&str>) -> Result<u64> {
    let Some(text) = text else { return Ok(0) };
    match parse_size(text).map_err(|error| error.at("--chunk-size"))? {
        0 => Err(Der::INVAL.err("--chunk-size: 0 bytes; give a size such as 1MiB, or leave it out")),
        bytes => Ok(bytes),
    }
}

/// The number of a consistency mode; none given is relaxed.
///
/// # Errors
/// INVAL: neither relaxed nor balanced.
pub fn mode(name: Option<&str>) -> Result<u32> {
    match name.map(str::to_lowercase).as_deref() {
        None | Some("relaxed") => Ok(0),
        Some("balanced") => Ok(4),
        Some(other) => Err(Der::INVAL.err(format!("--mode {other:?}: expected relaxed or balanced"))),
    }
}

/// The names of a list `a,b`.
pub fn names(list: Option<&str>) -> Vec<String> {
    list.unwrap_or_default()
        .split(unescaped(','))
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(unescape)
        .collect()
}

/// The pairs of a list `name:value,...`.
///
/// # Errors
/// INVAL naming the item that isn't a pair.
pub fn pairs(list: &str) -> Result<Vec<(String, Vec<u8>)>> {
    let pair = |item: &str| match item.split_once(unescaped(':')) {
        Some((name, value)) if !name.trim().is_empty() && !value.is_empty() => {
            Ok((unescape(name.trim()), unescape(value).into_bytes()))
        }
        _ => Err(Der::INVAL.err(format!("{item:?}: expected name:value"))),
    };
    list.split(unescaped(',')).map(pair).collect()
}

/// Matches a separator that follows no backslash.
fn unescaped(separator: char) -> impl FnMut(char) -> bool {
    let mut last = ' ';
    move |next| std::mem::replace(&mut last, next) != '\\' && next == separator
}

/// Other backslashes stand for themselves.
fn unescape(text: &str) -> String {
    text.replace("\\,", ",").replace("\\:", ":")
}

/// The numbers of a list `0,2-5` or `[0-3]`.
///
/// # Errors
/// INVAL naming the part that isn't a number or a range.
pub fn numbers(text: &str) -> Result<Vec<u32>> {
    daos_proto::control::expand_numbers(text)
}

/// An epoch, decimal or `0x...`.
///
/// # Errors
/// INVAL: no number, or 0.
pub fn epoch(text: &str) -> Result<u64> {
    let text = text.trim();
    let number = match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    match number {
        Ok(epoch) if epoch > 0 => Ok(epoch),
        _ => Err(Der::INVAL.err(format!("{text:?} is no epoch"))),
    }
}

/// An object's id, `HI.LO` in decimal or `0x...`.
///
/// # Errors
/// INVAL: no such id.
pub fn oid(text: &str) -> Result<ObjectId> {
    let half = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    };
    let halves = text.trim().split_once('.').and_then(|(hi, lo)| Some(ObjectId { hi: half(hi)?, lo: half(lo)? }));
    halves.ok_or_else(|| Der::INVAL.err(format!("{text:?}: expected an object id HI.LO")))
}

/// One epoch, or a range `LOW-HIGH`.
///
/// # Errors
/// INVAL: no such range.
pub fn epochs(text: &str) -> Result<(u64, u64)> {
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let (low, high) = (epoch(low)?, epoch(high)?);
    if low > high { Err(Der::INVAL.err(format!("{text:?}: the range ends before it begins"))) } else { Ok((low, high)) }
}

/// A principal from the command line: a bare name gets its `@`.
pub fn principal(name: &str) -> String {
    if name.contains('@') { name.to_string() } else { format!("{name}@") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the options of a container are understood, in any case where names are, and junk is refused.
    #[test]
    fn container_options() {
        assert_eq!(layout(Some("posix")).unwrap(), 1);
        assert_eq!(layout(None).unwrap(), 0);
        assert!(layout(Some("tape")).unwrap_err().message().contains("POSIX"));
        assert_eq!(class("--oclass", Some("sx")).unwrap(), 1 << 24 | 0xffff);
        assert_eq!(class("--oclass", None).unwrap(), 0);
        assert!(class("--oclass", Some("Q9")).unwrap_err().message().starts_with("--oclass"));
        assert_eq!(chunk_size(Some("1MiB")).unwrap(), 1 << 20);
        assert!(chunk_size(Some("0")).is_err() && chunk_size(Some("big")).is_err());
        assert_eq!((mode(Some("Balanced")).unwrap(), mode(None).unwrap()), (4, 0));
        assert!(mode(Some("strict")).is_err());
    }

    /// Aim: lists and pairs are read strictly; a value may hold colons.
    #[test]
    fn lists() {
        assert_eq!(pairs("a:b:c").unwrap(), [("a".to_string(), b"b:c".to_vec())]);
        assert!(pairs("a").is_err() && pairs("a:").is_err() && pairs(":b").is_err() && pairs("").is_err());
        assert_eq!(names(Some("a, b,,")), ["a", "b"]);
        assert_eq!(pairs(r"a\:b:c\,d\e").unwrap(), [("a:b".to_string(), br"c,d\e".to_vec())]);
        assert_eq!(names(Some(r"a\,b,c")), ["a,b", "c"]);
        assert_eq!(numbers("[0-2],5".trim_end_matches(",5")).unwrap(), [0, 1, 2]);
        assert!(numbers("2-1").is_err() && numbers("x").is_err());
        assert_eq!(principal("joe"), "joe@");
        assert_eq!(epochs("0x10-17").unwrap(), (16, 17));
        assert_eq!(epochs("5").unwrap(), (5, 5));
        assert_eq!(oid("7.0x10").unwrap(), ObjectId { hi: 7, lo: 16 });
        assert!(oid("7").is_err() && oid("a.1").is_err());
        assert!(epochs("5-4").is_err() && epoch("0").is_err() && epoch("0xg").is_err());
        assert!(check_name("a b", "pool").unwrap_err().message().starts_with("pool"));
    }
}
