//! Manual pages and completions for shells, made from the command tree of a tool.

use crate::Outcome;
use crate::advice::other_tool;
use crate::help::{Help, with_help};
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command, Parser};
use clap_complete::{Generator, Shell};
use clap_mangen::Man;
use daos_common::{Der, Error, Result};
use daos_proto::control::{RELEASE, daos_version};
use serde_json::json;
use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::LazyLock;

/// The command line of a tool, or the exit code when there is nothing to run: wrong arguments, help, and what packages install beside a
/// tool, on standard output (`TOOL --generate man`, `bash`, `zsh` or `fish`).
pub fn parse<T: Parser>(arguments: impl IntoIterator<Item = OsString>) -> Result<T, ExitCode> {
    parse_with_help(arguments, &[])
}

/// As [`parse`], with more help for some commands.
pub fn parse_with_help<T: Parser>(
    arguments: impl IntoIterator<Item = OsString>,
    helps: &[Help],
) -> Result<T, ExitCode> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    if let [_, flag, kind] = &*arguments
        && flag == "--generate"
    {
        return Err(generate(with_version(T::command()), &kind.to_string_lossy()));
    }
    let mut flags = arguments.iter().take_while(|argument| *argument != "--");
    let mut tool = with_help(with_version(T::command()), helps);
    let has_json = tool.get_arguments().any(|known| known.get_short() == Some('j') && known.get_long() == Some("json"));
    let json = has_json && flags.any(|flag| flag == "-j" || flag == "--json");
    let matches = tool.try_get_matches_from_mut(&arguments);
    let parsed =
        matches.and_then(|mut matches| T::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut tool)));
    parsed.map_err(|error| {
        if json && error.use_stderr() {
            let text = error.to_string();
            let cause = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            let failure = Der::INVAL.err(cause.split_whitespace().collect::<Vec<_>>().join(" "));
            let _ = std::io::stdout()
                .write_all(crate::envelope(&Outcome::default().with_failure(Some(failure))).as_bytes());
        }
        let misplaced = |words: &[OsString]| other_tool(tool.get_name(), words[0].to_str()?, words[1].to_str()?);
        match arguments.windows(2).find_map(misplaced).filter(|_| error.kind() == ErrorKind::InvalidSubcommand) {
            Some(message) => drop(writeln!(std::io::stderr(), "{}: {message}", tool.get_name())),
            None => drop(error.print()),
        }
        ExitCode::from(u8::from(error.use_stderr()))
    })
}

/// The tool with `--version`, unless it has its own.
fn with_version(tool: Command) -> Command {
    static VERSION: LazyLock<String> =
        LazyLock::new(|| format!("version {} (DAOS in Rust, release {RELEASE})", daos_version()));
    if tool.get_version().is_some() || tool.get_arguments().any(|option| option.get_long() == Some("version")) {
        return tool;
    }
    // Without clap's -V, which is --verbose in some commands.
    let option = Arg::new("version").long("version").action(ArgAction::Version).help("Print the version");
    tool.version(VERSION.as_str()).disable_version_flag(true).arg(option)
}

fn generate(tool: Command, kind: &str) -> ExitCode {
    let page = match kind {
        "man" => manual_page(tool),
        shell => shell.parse().map(|shell| completions(tool, shell)),
    };
    let written = page.and_then(|page| std::io::stdout().write_all(&page).map_err(|error| error.to_string()));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("--generate {kind}: {error}; man, bash, zsh and fish are possible");
            ExitCode::FAILURE
        }
    }
}

fn completions(mut tool: Command, shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    tool.set_bin_name(tool.get_name().to_owned());
    tool.build();
    shell.generate(&tool, &mut script);
    script
}

fn manual_page(mut tool: Command) -> Result<Vec<u8>, String> {
    tool.build();
    let mut page = Vec::new();
    render(&tool, &mut page).map_err(|error| error.to_string())?;
    Ok(page)
}

/// The page with all commands: as text, or in a file.
///
/// # Errors
/// What the file system says.
pub fn manual(tool: Command, output: Option<&Path>) -> Result<Outcome> {
    let page = manual_page(tool).map_err(|error| Der::MISC.err(error))?;
    let Some(path) = output else { return Ok(Outcome::new(json!(null), String::from_utf8_lossy(&page))) };
    std::fs::write(path, &page).map_err(|error| Error::from(error).at(path.display()))?;
    Ok(Outcome::new(json!({ "output": path }), ""))
}

fn render(tool: &Command, page: &mut Vec<u8>) -> std::io::Result<()> {
    Man::new(tool.clone()).section("8").render(page)?;
    let mut commands: Vec<&Command> = tool.get_subcommands().collect();
    commands.reverse();
    while let Some(command) = commands.pop() {
        let is_help = command.get_name() == "help";
        if command.is_hide_set() || is_help {
            continue;
        }
        if command.has_subcommands() {
            commands.extend(command.get_subcommands().collect::<Vec<_>>().into_iter().rev());
            continue;
        }
        let man = Man::new(command.clone());
        man.render_synopsis_section(page)?;
        man.render_description_section(page)?;
        if command.get_arguments().any(|argument| !argument.is_hide_set()) {
            man.render_options_section(page)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the options of nested commands are on the page.
    #[test]
    fn nested_commands() {
        let leaf = Command::new("eval").about("Look after ranks").arg(Arg::new("deep").long("deep"));
        let tool = Command::new("tool").subcommand(Command::new("heal").subcommand(leaf));
        let script = String::from_utf8(completions(tool.clone(), Shell::Bash)).unwrap();
        assert!(script.contains("--deep"), "{script}");
        let text = manual(tool, None).unwrap().text;
        assert!(text.contains("Look after ranks") && text.contains("deep") && text.contains(".TH"), "{text}");
    }
}
