//! How long the kernel may rely on what it was told: by the container's attributes, else short times.

use crate::base::log::log;
use daos_api::ContRef;
use daos_common::Result;
use std::time::Duration;

/// Names of the container attributes, in the order of [`Caching::read`].
const NAMES: [&str; 6] = [
    "dfuse-attr-time",
    "dfuse-dentry-time",
    "dfuse-dentry-dir-time",
    "dfuse-ndentry-time",
    "dfuse-data-cache",
    "dfuse-direct-io-disable",
];
/// "For ever".
const FOREVER: Duration = Duration::from_secs(365 * 86_400);

/// How long each kind of thing is cached; zero: not at all.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Caching {
    /// Attributes of files and directories.
    pub attributes: Duration,
    /// Names of files.
    pub names: Duration,
    /// Names of directories.
    pub directory_names: Duration,
    /// Names that aren't there.
    pub missing_names: Duration,
    /// Contents of files, from one opening to the next.
    pub data: Duration,
    /// Contents are cached while a file is open, though not beyond.
    pub data_while_open: bool,
}

impl Caching {
    /// Nothing is cached.
    pub const NONE: Caching = Caching {
        attributes: Duration::ZERO,
        names: Duration::ZERO,
        directory_names: Duration::ZERO,
        missing_names: Duration::ZERO,
        data: Duration::ZERO,
        data_while_open: false,
    };

    /// For containers without attributes, under leases: see [`crate::cache::coherence`].
    pub const LEASED: Caching = Caching { data: Caching::DEFAULT.data, ..Caching::NONE };

    /// For containers without attributes or leases. Missing names are not cached, so that a file can be opened as soon as another client has
    /// closed it.
    pub const DEFAULT: Caching = Caching {
        attributes: Duration::from_secs(1),
        names: Duration::from_secs(1),
        directory_names: Duration::from_secs(5),
        missing_names: Duration::ZERO,
        data: Duration::from_secs(600),
        data_while_open: false,
    };

    /// What the attributes of a container say, if it has any.
    ///
    /// # Errors
    /// What reading them gives. A value that makes no sense is told on standard error and counts as off.
    pub fn of_container(cont: ContRef) -> Result<Option<Caching>> {
        let there = cont.list_attrs()?;
        let there: Vec<String> = there.into_iter().filter(|name| NAMES.contains(&name.as_str())).collect();
        let values = if there.is_empty() { Vec::new() } else { cont.get_attrs(&there)? };
        let value =
            |name| there.iter().position(|other| other == name).map(|at| values[at].clone()).unwrap_or_default();
        let values = NAMES.map(value);
        Ok(Caching::read(&values, |name, value| log!("container attribute {name}: {value:?} is no value")))
    }

    /// Whether the kernel keeps contents at all.
    pub fn any_data(&self) -> bool {
        self.data_while_open || !self.data.is_zero()
    }

    fn read(values: &[Vec<u8>], mut complain: impl FnMut(&str, &str)) -> Option<Caching> {
        let text = |at: usize| {
            let bytes = values.get(at).map_or(&[][..], Vec::as_slice);
            String::from_utf8_lossy(bytes.strip_suffix(&[0]).unwrap_or(bytes)).trim().to_lowercase()
        };
        if (0..NAMES.len()).all(|at| text(at).is_empty()) {
            return None;
        }
        let mut time = |at: usize| match text(at) {
            value if value.is_empty() => None,
            value => Some(parse_time(&value).unwrap_or_else(|| {
                complain(NAMES[at], &value);
                Duration::ZERO
            })),
        };
        let (attributes, names, directory_names, missing_names) = (time(0), time(1), time(2), time(3));
        let mut caching = Caching {
            attributes: attributes.unwrap_or_default(),
            names: names.unwrap_or_default(),
            directory_names: directory_names.or(names).unwrap_or_default(),
            missing_names: missing_names.unwrap_or_default(),
            ..Caching::NONE
        };
        match text(4).as_str() {
            "" | "off" | "false" => {}
            "on" | "true" => caching.data = FOREVER,
            "otoc" => caching.data_while_open = true,
            value => match parse_time(value) {
                Some(time) => caching.data = time,
                None => complain(NAMES[4], value),
            },
        }
        match text(5).as_str() {
            "" | "off" | "false" => {}
            "on" | "true" => caching.data = FOREVER,
            value => complain(NAMES[5], value),
        }
        Some(caching)
    }
}

/// Seconds, or a number with `s`, `m`, `h` or `d` behind it.
fn parse_time(text: &str) -> Option<Duration> {
    let (digits, unit) = match text.as_bytes().last()? {
        b's' => (&text[..text.len() - 1], 1),
        b'm' => (&text[..text.len() - 1], 60),
        b'h' => (&text[..text.len() - 1], 3600),
        b'd' => (&text[..text.len() - 1], 86_400),
        _ => (text, 1),
    };
    Some(Duration::from_secs(digits.parse::<u32>().ok()? as u64 * unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(values: [&str; 6]) -> (Caching, usize) {
        let mut complaints = 0;
        let values = values.map(|value| value.as_bytes().to_vec());
        (Caching::read(&values, |_, _| complaints += 1).unwrap_or(Caching::DEFAULT), complaints)
    }

    /// Aim: without attributes the default; with one of them the others are off, but names of directories follow those of files.
    #[test]
    fn attributes() {
        assert_eq!(read([""; 6]), (Caching::DEFAULT, 0));
        let (caching, _) = read(["", "2m", "", "", "", ""]);
        assert_eq!((caching.names, caching.directory_names), (Duration::from_secs(120), Duration::from_secs(120)));
        assert_eq!((caching.attributes, caching.any_data()), (Duration::ZERO, false));
        assert_eq!(read(["1d\0", "", "", "", "", ""]).0.attributes, Duration::from_secs(86_400));
        assert!(read(["", "", "", "", "otoc", ""]).0.any_data());
        assert_eq!(read(["", "", "", "", "off", "on"]).0.data, FOREVER);
        assert_eq!(read(["", "", "", "", "30", ""]).0.data, Duration::from_secs(30));
    }

    /// Aim: nonsense is told and counts as off.
    #[test]
    fn nonsense() {
        assert_eq!(read(["soon", "", "", "", "maybe", "perhaps"]), (Caching::NONE, 3));
        assert_eq!(parse_time("µ"), None);
    }
}
