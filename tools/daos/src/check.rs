//! `daos filesystem check` and `scan`.

use crate::{Tool, names};
use daos_api::check_errno;
use daos_cli::{Meter, Outcome};
use daos_common::{Der, Result};
use daos_dfs::admin::check;
use daos_dfs::admin::check::{Found, Progress, Wanted};
use daos_dfs::errno::Errno;
use daos_tool::cli::{CheckFlag, ContArgs};
use serde_json::json;
use std::fmt::Write;

impl Tool {
    pub fn fs_check(&self, which: &ContArgs, flags: &[CheckFlag], directory: Option<String>) -> Result<Outcome> {
        let (pool, cont) = names(which)?;
        let wanted = Wanted {
            print: flags.contains(&CheckFlag::Print),
            remove: flags.contains(&CheckFlag::Remove),
            relink: flags.contains(&CheckFlag::Relink),
            verify: flags.contains(&CheckFlag::Verify),
            evict: flags.contains(&CheckFlag::Evict),
            directory: directory.map(String::into_bytes),
        };
        if wanted.remove && wanted.relink {
            return Err(Der::INVAL.err("flags remove and relink do not go together"));
        }
        let handle = self.connect(&pool, true)?;
        let (mut text, mut lines) = (String::new(), Vec::new());
        let meter = Meter::of_total(format!("checking {cont}"), self.json);
        let show = &mut |Progress { entries, objects }| meter.show_part(entries, objects);
        let say = &mut |line| {
            let _ = writeln!(text, "{line}");
            lines.push(line);
        };
        let found = check::check_with_progress(handle.as_ref(), &cont, &wanted, say, show);
        let found = found.map_err(|error| match error {
            Errno(libc::EBUSY) => Der::BUSY.err(format!(
                "container {cont} is open elsewhere; unmount and close it, or end those handles with --flags evict"
            )),
            _ => failure(error, &cont),
        })?;
        let _ = writeln!(text, "{found}");
        let json = json!({
            "entries": found.entries, "leaked": found.leaked, "miscounted": found.miscounted, "damaged": found.damaged,
            "lost": found.lost, "kept": found.kept, "split": found.split, "messages": lines,
        });
        let damaged = match found {
            Found { lost: 1.., .. } => Some(Der::DATA_LOSS.err("some objects have lost data")),
            Found { damaged: 1.., .. } => Some(Der::MISMATCH.err(
                "replicas of some objects differ, or can't be read; if a second check names them too, replace them",
            )),
            Found { kept: 1.., .. } => {
                Some(Der::DATA_LOSS.err("nothing is removed from a container that has lost data: use relink"))
            }
            Found { split: 1.., .. } => {
                Some(Der::MISMATCH.err("some files have hidden writes; --flags relink saves them"))
            }
            _ if found.leaves_miscounted(&wanted) => {
                Some(Der::MISMATCH.err("some files have a wrong number of names; --flags relink sets it right"))
            }
            _ => None,
        };
        Ok(Outcome::new(json, text).with_failure(damaged))
    }

    pub fn fs_scan(&self, which: &ContArgs, directory: &str) -> Result<Outcome> {
        let (pool, cont) = names(which)?;
        let handle = self.connect(&pool, false)?;
        let census =
            check::scan(handle.as_ref(), &cont, directory.as_bytes()).map_err(|error| failure(error, &cont))?;
        let json = json!({
            "files": census.files, "symlinks": census.symlinks, "directories": census.directories,
            "depth": census.depth, "bytes": census.bytes, "largest_file": census.largest_file,
            "largest_directory": census.largest_directory,
        });
        Ok(Outcome::new(json, census.to_string()))
    }
}

fn failure(Errno(number): Errno, cont: &str) -> daos_common::Error {
    let is_told = |code| matches!(code, Der::DATA_LOSS | Der::IO | Der::EXIST | Der::NONEXIST | Der::INVAL);
    if let Some(cause) = Errno(number).cause().filter(|cause| is_told(cause.code())) {
        return cause.at(format!("container {cont}"));
    }
    let error = check_errno(number, &format!("container {cont}")).err();
    error.unwrap_or_else(|| Der::MISC.err(format!("container {cont}")))
}
