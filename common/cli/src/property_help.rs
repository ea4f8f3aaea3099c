//! Meanings and defaults of properties, for `--help`. [`Info::description`] is only a title, which scripts find in `get-prop`.

use daos_common::props::{self, Info, Kind, Prop, PropValue, co, po};

/// What a property does, in one line.
pub(crate) fn meaning(info: &Info) -> &'static str {
    match info.number {
        po::LABEL => "The pool's name, unique in the system",
        co::LABEL => "The container's name, unique in its pool",
        po::ACL | co::ACL => "Who may do what with it",
        po::OWNER | co::OWNER => "The user that OWNER@ stands for in the ACL",
        po::OWNER_GROUP | co::OWNER_GROUP => "The group that GROUP@ stands for in the ACL",
        po::SPACE_RB => "Share of the space that only rebuilds may use",
        po::SELF_HEAL => "What happens automatically when a rank fails",
        po::RECLAIM => "Whether the space of overwritten data is freed",
        po::SVC_LIST => "Ranks that hold replicas of the pool service",
        po::EC_CELL_SZ => "The ec_cell_sz of new containers",
        po::DATA_THRESH => "Values from this size on go to the data tier; 0: none do",
        po::REDUN_FAC => "Hosts that new containers can lose at once",
        po::GLOBAL_VERSION => "Format of the pool's stores; dmg pool upgrade raises it",
        po::UPGRADE_STATUS => "How far dmg pool upgrade has come",
        po::SCRUB_MODE => "When stored data is verified in the background",
        po::SCRUB_FREQ => "Seconds from one scrub to the next",
        po::SCRUB_THRESH => "Irreparable values at which a target is drained; 0: never",
        po::SVC_REDUN_FAC => "Replicas that the pool service can lose at once",
        po::OBJ_VERSION | co::OBJ_VERSION => "Version of the placement of objects",
        po::REINT_MODE => "A returning target gets what it has missed, with any value",
        co::LAYOUT_TYPE => "What it holds: files (POSIX), HDF5, PYTHON, ...",
        co::LAYOUT_VER => "Version of the format that its type's library writes",
        co::CSUM => "How damaged data is detected; with off, it isn't",
        co::CSUM_CHUNK_SIZE => "Bytes under one checksum, kept within 1KiB..1MiB",
        co::CSUM_SERVER_VERIFY => "Whether targets verify checksums before they store a write",
        co::REDUN_FAC => "Fault domains that can be lost at once without losing data",
        co::REDUN_LVL => "Whether a fault domain is an engine (rank) or a host (node)",
        co::SNAPSHOT_MAX => "Most snapshots that it may have; 0: no limit",
        co::COMPRESS => "How clients compress data before they send it",
        co::ENCRYPT => "How clients encrypt data; daos_agent needs a master key",
        co::ROOTS => "The objects in which libraries begin to read",
        co::STATUS => "Whether it has lost data; setting healthy accepts the loss",
        co::ALLOCED_OID => "Object numbers below this one are given out",
        co::EC_CELL_SZ => "Bytes of an erasure-coded stripe on one target",
        co::GLOBAL_VERSION => "The pool's global_version",
        co::SCRUBBER_DISABLED => "Whether the scrubber skips it",
        co::DATA_FORMAT => "Whether values are stored as written, and under which key",
        co::QUOTA_BYTES => "Most bytes that it may hold; 0: no limit",
        co::QUOTA_OBJECTS => "Most objects that it may hold; 0: no limit",
        co::TIMES_CLASS => "Object class of a restored container's table of times",
        co::OBJECT_LAYOUT => "compact stores small files with their directory",
        po::EC_PDA | po::RP_PDA | po::PERF_DOMAIN | co::EC_PDA | co::RP_PDA | co::PERF_DOMAIN => {
            "No effect: placement knows no performance domains"
        }
        po::CHECKPOINT_MODE | po::CHECKPOINT_FREQ | po::CHECKPOINT_THRESH => {
            "No effect: checkpoints follow the WAL's use"
        }
        po::SVC_OPS_ENABLED | po::SVC_OPS_ENTRY_AGE => "No effect: resent operations are always recognised",
        co::DEDUP | co::DEDUP_THRESHOLD => "No effect: data isn't deduplicated",
        _ => info.description,
    }
}

/// What a new pool or container gets. For some that isn't [`Info::default`], the value of those that have none stored.
pub(crate) fn default(info: &Info) -> Option<String> {
    Some(match info.number {
        _ if matches!(info.kind, Kind::Label | Kind::Status) => return None,
        po::REDUN_FAC => "3, or one less than the pool has hosts".into(),
        po::SVC_REDUN_FAC => "2; on seven hosts, rd_fac if that is more".into(),
        po::GLOBAL_VERSION => props::POOL_VERSION.to_string(),
        po::SCRUB_MODE => "lazy, or the system's pool_scrub_mode".into(),
        po::SCRUB_THRESH => "0, or the system's pool_scrub_thresh".into(),
        co::REDUN_FAC | co::EC_CELL_SZ => "the pool's".into(),
        co::CSUM_CHUNK_SIZE => "4KiB with a data tier, else 32KiB".into(),
        co::OBJECT_LAYOUT => "compact".into(),
        co::QUOTA_BYTES => "0".into(),
        _ => props::print_value(info, &props::default_value(info)).replace(".0 ", "").replace(' ', ""),
    })
}

/// A warning of settings that are valid, but hardly meant.
pub(crate) fn caveat(list: &[Prop]) -> Option<&'static str> {
    let is = |number, value| props::get(list, number) == Some(&PropValue::Number(value));
    if is(co::CSUM, 0) && (is(co::CSUM_SERVER_VERIFY, 1) || props::get(list, co::CSUM_CHUNK_SIZE).is_some()) {
        return Some("srv_cksum and cksum_size have no effect with cksum:off");
    }
    is(po::SPACE_RB, 100).then_some("space_rb:100 keeps all space for rebuilds: writes fail until it is lowered")
}
