//! What people write: configuration files of servers, agents and administrators, and what the tools take as arguments. It is refused
//! with a reason or understood, and what is printed of it means the same.
#![no_main]

use daos_common::acl::Acl;
use daos_common::oclass::ObjectClass;
use daos_common::{label, props, size, uns};
use daos_fuzz::folder;
use daos_proto::control::{expand_hosts, expand_numbers};
use daos_server::config;
use daos_server::system::ranks;
use libfuzzer_sys::fuzz_target;
use std::path::{Path, PathBuf};

#[allow(dead_code, missing_docs)]
#[path = "../../agent/src/config.rs"]
mod agent;
#[allow(dead_code, missing_docs)]
#[path = "../../tools/dmg/src/config.rs"]
mod dmg;

thread_local! {
    static FILE: PathBuf = folder("texts").join("config.yml");
}

fn arguments(text: &str) {
    if let Ok(acl) = Acl::parse(text) {
        let texts = acl.to_texts().expect("an access list can be printed");
        assert_eq!(Acl::parse(&texts.join("\n")).expect("and read"), acl);
        assert_eq!(Acl::from_bytes(&acl.to_bytes()).expect("a sound access list"), acl);
    }
    for table in [props::POOL, props::CONTAINER] {
        for prop in props::parse_list(table, text).unwrap_or_default() {
            let info = props::by_number(prop.number).expect("a known property");
            props::validate(info, &prop.value).expect("a value that was allowed");
            let _ = (props::print_value(info, &prop.value), props::json_value(info, &prop.value));
        }
    }
    if let Ok(address) = uns::parse_address(text) {
        assert_eq!(uns::parse_address(&address.to_string()).expect("an address"), address);
    }
    if let Ok(link) = uns::parse_attribute(text) {
        assert_eq!(uns::parse_attribute(&link.to_string()).expect("a link"), link);
    }
    if let Ok(class) = ObjectClass::from_name(text) {
        assert_eq!(ObjectClass::from_id(class.id()).expect("a class"), class);
    }
    if let Ok(set) = ranks::parse(text) {
        assert_eq!(ranks::parse(&ranks::format(set.iter().copied())).expect("a set of ranks"), set);
    }
    if let Ok(bytes) = size::parse_size(text) {
        let _ = (size::print_size(bytes), size::print_size_decimal(bytes));
    }
    let _ = (label::parse_name(text), config::check_log_mask(text));
    let _ = (expand_hosts(&[text.to_string()], 1), expand_numbers(text));
}

fuzz_target!(|input: &[u8]| {
    let Some((kind, text)) = input.split_first() else { return };
    let Ok(text) = std::str::from_utf8(text) else { return };
    match kind {
        // In a folder that doesn't exist: a script of that folder would be run.
        b's' => {
            let path = Path::new("/nowhere/daos_server.yml");
            let _ = daos_proto::yaml::parse(text, path).and_then(|raw| config::resolve(raw, path));
        }
        b'a' | b'c' => FILE.with(|path| {
            std::fs::write(path, text).expect("a file in memory");
            let _ = if *kind == b'a' { agent::load(Some(path)).map(drop) } else { dmg::load(Some(path)).map(drop) };
        }),
        _ => arguments(text),
    }
});
