//! What most system tests use: the launcher, a C compiler and the engines' metrics.

use daos_common::telemetry::ID_STEP;
pub use daos_launcher::{Stopped, System, cannot_run, is_root, kill, processes, stage, text, tree};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles a C program against the staged headers and libraries.
pub fn compile(source: &Path, libraries: &[&str], into: &Path) -> PathBuf {
    let stage = stage();
    let program = into.join(source.file_stem().expect("a C file has a name"));
    let mut cc = Command::new("cc");
    cc.args(["-O1", "-g", "-Wall", "-Werror", "-o"]).arg(&program).arg(source);
    cc.arg("-I").arg(stage.join("include")).arg("-L").arg(stage.join("lib"));
    cc.args(libraries.iter().map(|library| format!("-l{library}")));
    let output = cc.output().expect("cc runs");
    assert!(output.status.success(), "{} does not compile:\n{}", source.display(), text(&output.stderr));
    program
}

/// The numbers by which `daos_metrics` knows a system's engines. Those of other tests may have the first ones.
pub fn metrics_numbers(system: &System) -> Vec<String> {
    let engines = system.engines();
    let is_own = |number: &String| {
        let shown = text(&system.tool("daos_metrics", &["-S", number, "-C", "-p", "pid"]).stdout);
        engines.iter().any(|pid| shown.contains(&format!(",{pid}\n")))
    };
    let all = (0..64).flat_map(|step| (0..engines.len() as u32).map(move |engine| step * ID_STEP + engine));
    let own: Vec<String> = all.map(|number| number.to_string()).filter(is_own).take(engines.len()).collect();
    assert_eq!(own.len(), engines.len(), "each engine has metrics");
    own
}
