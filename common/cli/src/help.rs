//! What `--help` has below a command's options: examples, the properties that it takes, and what the units of its sizes mean.
//!
//! Properties and units are read from the tables and parsers that the commands use, so the help follows them.

use crate::property_help;
use clap::{Command, CommandFactory};
use daos_common::props::{self, Info, Kind, Prop, PropValue, Settable, co};
use daos_common::size::{parse_size, print_size};
use std::fmt::Write;

/// The column where the description of a property begins.
const DESCRIPTION_COLUMN: usize = 38;
/// Where clap wraps lines that go to no terminal.
const COLUMNS: usize = 100;
/// Limits from here on are only those of a type.
const UNBOUNDED: u64 = u32::MAX as u64;

/// The help of one command.
#[derive(Clone, Copy, Debug)]
pub struct Help {
    /// The words behind the tool's name.
    command: &'static str,
    /// What follows those words, for each example.
    examples: &'static [&'static str],
    properties: Option<(&'static [Info], PropertyUse)>,
    sizes: Option<SizeParser>,
}

/// The bytes of a size as a command reads it.
pub type SizeParser = fn(&str) -> Option<u64>;

/// What a command does with properties.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PropertyUse {
    /// Sets them for something new, whose label is an argument.
    Create,
    /// Changes them.
    Change,
    /// Shows them.
    Show,
}

impl Help {
    /// `command` is empty for a tool without commands.
    pub const fn new(command: &'static str, examples: &'static [&'static str]) -> Help {
        Help { command, examples, properties: None, sizes: None }
    }

    /// The command takes properties of this table. Some of their values are sizes.
    pub const fn properties(mut self, table: &'static [Info], usage: PropertyUse) -> Help {
        self.properties = Some((table, usage));
        if matches!(usage, PropertyUse::Show) { self } else { self.sizes() }
    }

    /// The command reads sizes by [`parse_size`].
    pub const fn sizes(self) -> Help {
        self.sizes_by(|text| parse_size(text).ok())
    }

    /// The command reads sizes in a way of its own.
    pub const fn sizes_by(mut self, parser: SizeParser) -> Help {
        self.sizes = Some(parser);
        self
    }

    fn lines<'a>(&'a self, tool: &'a str) -> impl Iterator<Item = String> + 'a {
        let words = move |example| [tool, self.command, example].into_iter().filter(|part| !part.is_empty());
        self.examples.iter().map(move |example| words(*example).collect::<Vec<_>>().join(" "))
    }

    fn text(&self, tool: &str) -> String {
        let examples: String = self.lines(tool).map(|line| format!("  {line}\n")).collect();
        let properties = self.properties.map(|(table, usage)| properties_text(table, usage));
        let sections = [properties, self.sizes.map(sizes_text), Some(format!("Examples:\n{examples}"))];
        sections.into_iter().flatten().collect::<Vec<_>>().join("\n")
    }
}

impl PropertyUse {
    fn takes(self, info: &Info) -> bool {
        match self {
            PropertyUse::Create => info.settable >= Settable::AtCreate && info.kind != Kind::Label,
            PropertyUse::Change => info.settable == Settable::Always,
            PropertyUse::Show => true,
        }
    }
}

/// The command tree with its global options under a heading of their own, and with the help of these commands.
pub(crate) fn with_help(tool: Command, helps: &[Help]) -> Command {
    let name = tool.get_name().to_owned();
    let tool =
        tool.mut_args(|option| if option.is_global_set() { option.help_heading("Global options") } else { option });
    helps
        .iter()
        .fold(tool, |tool, help| attach(tool, &help.command.split_whitespace().collect::<Vec<_>>(), help.text(&name)))
}

fn attach(mut command: Command, path: &[&str], text: String) -> Command {
    let [first, rest @ ..] = path else { return command.after_help(text) };
    // In its place: `mut_subcommand` would move it to the end of the list.
    if let Some(inner) = command.find_subcommand_mut(first) {
        *inner = attach(std::mem::take(inner), rest, text);
    }
    command
}

fn properties_text(table: &[Info], usage: PropertyUse) -> String {
    let mut taken: Vec<&Info> = table.iter().filter(|info| usage.takes(info)).collect();
    taken.sort_by_key(|info| info.key);
    let is_set = usage != PropertyUse::Show;
    let (idle, effective): (Vec<&Info>, Vec<&Info>) = taken.into_iter().partition(|info| is_set && is_idle(info));
    let mut text = String::from("Properties:\n");
    for info in effective {
        let mut form = if is_set { format!("  {}:{}", info.key, values(info)) } else { format!("  {}", info.key) };
        if form.len() + 2 > DESCRIPTION_COLUMN {
            let _ = writeln!(text, "{}", std::mem::take(&mut form));
        }
        let _ = writeln!(text, "{form:DESCRIPTION_COLUMN$}{}", property_help::meaning(info));
        if let Some(default) = property_help::default(info).filter(|_| is_set) {
            let _ = writeln!(text, "{:DESCRIPTION_COLUMN$}[default: {default}]", "");
        }
    }
    if !idle.is_empty() {
        let keys: Vec<&str> = idle.iter().map(|info| info.key).collect();
        let _ = writeln!(text, "  Taken, but without effect: {}", keys.join(", "));
    }
    text
}

/// Whether no value of a property has an effect: not even one of no kind.
fn is_idle(info: &Info) -> bool {
    props::without_effect(&Prop { number: info.number, value: PropValue::Bytes(Vec::new()) }).is_some()
}

fn values(info: &Info) -> String {
    match info.kind {
        Kind::Choice(words) => {
            // The other ciphers are known in order to be refused with a reason.
            let is_refused = |value| {
                info.number == co::ENCRYPT && !matches!(value, 0 | props::ENCRYPT_GCM128 | props::ENCRYPT_GCM256)
            };
            let is_first = |word: &&(&str, u64)| words.iter().find(|other| other.1 == word.1) == Some(*word);
            let offered = words.iter().filter(is_first).filter(|word| !is_refused(word.1));
            offered.map(|word| word.0).collect::<Vec<_>>().join("|")
        }
        Kind::Number(_, UNBOUNDED..) => "NUMBER".into(),
        Kind::Number(low, high) => format!("{low}..{high}"),
        Kind::Percent(low, high) => format!("{low}%..{high}%"),
        Kind::Size(_, UNBOUNDED.., _) => "SIZE".into(),
        Kind::Size(low, high, _) => {
            format!("{}..{}", print_size(low), print_size(high)).replace(".0 ", "").replace(' ', "")
        }
        Kind::Flag => "false|true".into(),
        Kind::Status => "healthy".into(),
        Kind::Label | Kind::Principal | Kind::Acl | Kind::Roots | Kind::Ranks => "TEXT".into(),
    }
}

fn sizes_text(parser: SizeParser) -> String {
    let power = |text| if parser(text) == Some(1 << 30) { "2^30" } else { "10^9" };
    let (short, decimal, binary) = (power("1G"), power("1GB"), power("1GiB"));
    format!("Sizes:\n  In bytes, 1G is {short} here, 1GB is {decimal} and 1GiB is {binary}. K, M and T go likewise.\n")
}

/// For the tests of tools: every example parses, as the command that shows it, with properties that this command takes.
///
/// # Panics
/// One doesn't, or would be wrapped, or a command has none.
pub fn assert_examples_parse<T: CommandFactory>(helps: &[Help]) {
    let tool = with_help(T::command(), helps);
    for help in helps {
        assert!(!help.examples.is_empty(), "{} has no example", help.command);
        for line in help.lines(tool.get_name()) {
            assert!(line.len() + 2 <= COLUMNS, "{line}: too long");
            let parsed = tool.clone().try_get_matches_from(line.split(' '));
            let matches = parsed.unwrap_or_else(|error| panic!("{line}: {error}"));
            let (mut command, mut matches) = (&tool, &matches);
            while let Some((name, inner)) = matches.subcommand() {
                (command, matches) = (command.find_subcommand(name).expect("it has matched"), inner);
            }
            let shown = command.clone().term_width(COLUMNS).render_help().to_string();
            assert!(shown.contains(&format!("\n  {line}\n")), "{line} isn't in the help of its command:\n{shown}");

            let Some((table, usage)) = help.properties else { continue };
            let lists = ["properties", "props", "pairs", "names"].map(|id| matches.try_get_raw(id).ok().flatten());
            for item in lists.into_iter().flatten().flatten().flat_map(|list| list.to_str().expect("text").split(',')) {
                let info = match usage {
                    PropertyUse::Show => props::by_key(table, item),
                    _ => props::parse_item(table, item).and_then(|prop| props::by_number(prop.number)),
                };
                assert!(
                    usage.takes(info.unwrap_or_else(|error| panic!("{line}: {error}"))),
                    "{line}: {item} isn't taken"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Parser, Subcommand};
    use daos_common::props::{CONTAINER, POOL};

    #[derive(Parser)]
    #[command(name = "tool")]
    struct Tool {
        #[arg(long, global = true)]
        json: bool,
        #[command(subcommand)]
        verb: Verb,
    }

    #[derive(Subcommand)]
    enum Verb {
        Change {
            props: String,
            #[arg(long)]
            force: bool,
        },
        Other,
    }

    const fn change(examples: &'static [&'static str]) -> Help {
        Help::new("change", examples).properties(POOL, PropertyUse::Change)
    }

    /// Aim: the sections of a command's help, with global options apart from its own; commands keep their order.
    #[test]
    fn sections() {
        let tool = with_help(Tool::command(), &[change(&["scrub:off"])]);
        assert_eq!(tool.get_subcommands().map(Command::get_name).collect::<Vec<_>>(), ["change", "other"]);
        let text = tool.try_get_matches_from(["tool", "change", "--help"]).unwrap_err().to_string();
        let parts =
            ["\nOptions:", "--force", "\nGlobal options:", "--json", "\nProperties:", "\nSizes:", "\nExamples:"];
        assert!(parts.map(|part| text.find(part).expect(part)).is_sorted(), "{text}");
        assert!(text.contains("\n  scrub:off|lazy|timed ") && text.contains("\n  tool change scrub:off\n"), "{text}");
        assert!(text.contains("without effect: checkpoint,") && !text.contains("global_version"), "{text}");
    }

    /// Aim: each word and each limit that the help offers for a property is one that the parser takes.
    #[test]
    fn offered_values_parse() {
        for table in [POOL, CONTAINER] {
            for info in table.iter().filter(|info| info.settable >= Settable::AtCreate) {
                let offered = values(info).replace("NUMBER", "7").replace("SIZE", "4KiB").replace("..", "|");
                for value in offered.split('|') {
                    props::parse_item(table, &format!("{}:{value}", info.key)).unwrap();
                }
            }
        }
        assert_eq!(values(props::by_number(co::ENCRYPT).unwrap()), "off|aes-gcm128|aes-gcm256");
    }

    /// Aim: every property has a meaning that isn't its name and fits its line; those that are set show their defaults.
    #[test]
    fn meanings_and_defaults() {
        for info in POOL.iter().chain(CONTAINER) {
            let meaning = property_help::meaning(info);
            assert!(meaning != info.description && DESCRIPTION_COLUMN + meaning.len() <= COLUMNS, "{}", info.key);
        }
        let text = properties_text(CONTAINER, PropertyUse::Create);
        for default in ["crc32", "4KiB with a data tier, else 32KiB", "compact", "the pool's"] {
            assert!(text.contains(&format!("[default: {default}]")), "{text}");
        }
    }

    /// Aim: the meaning of 1G is the parser's.
    #[test]
    fn units() {
        assert!(Help::new("", &[]).sizes().text("tool").contains("1G is 10^9 here, 1GB is 10^9 and 1GiB is 2^30"));
        assert!(sizes_text(|_| Some(1 << 30)).contains("1G is 2^30 here"));
    }

    /// Aim: the check of examples finds wrong flags, properties, values and commands.
    #[test]
    fn wrong_examples_are_found() {
        assert_examples_parse::<Tool>(&[change(&["scrub:off,space_rb:7 --force"])]);
        let wrong = [
            change(&["scrub:off --gently"]),
            change(&["scrub:often"]),
            change(&["global_version:5"]),
            change(&[]),
            Help::new("", &["other"]),
        ];
        for help in wrong {
            assert!(std::panic::catch_unwind(|| assert_examples_parse::<Tool>(&[help])).is_err(), "{help:?}");
        }
    }
}
