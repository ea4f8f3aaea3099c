//! Stand-ins for the functions of libdaos: jumps through a table that is filled when the library is loaded.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::{env, fs};

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let symbols = daos_export::build::symbols("libdaos");
    let names: Vec<&str> =
        symbols.values().filter(|s| s.kind == daos_export::build::SymbolKind::Function).map(|s| s.name).collect();
    let mut text = format!("/// The functions of libdaos.\npub const NAMES: [&CStr; {}] = [\n", names.len());
    for name in &names {
        writeln!(text, "    c\"{name}\",").expect("a String takes everything");
    }
    text.push_str("];\n\ncore::arch::global_asm!(\n");
    for (at, name) in names.iter().enumerate() {
        // Hidden: a program that is linked with libdaos must find the real one.
        writeln!(
            text,
            "    \".globl {name}\", \".hidden {name}\", \".type {name}, @function\", \"{name}: jmp *({{table}} + {})(%rip)\",",
            8 * at
        )
        .expect("a String takes everything");
    }
    text.push_str("    table = sym TABLE,\n    options(att_syntax),\n);\n");
    fs::write(out.join("daos.rs"), text).expect("can't write daos.rs");
}
