//! Examples, properties and units in the help of the most used commands.

use daos_cli::help::Help;
use daos_cli::help::PropertyUse::{Change, Create, Show};
use daos_common::props::POOL;

pub const HELP: &[Help] = &[
    Help::new("storage scan", &["--verbose --host-list node[1-4]"]),
    Help::new("storage format", &["", "--replace --host-list node3"]),
    Help::new("storage query usage", &["", "--host-list node3"]),
    Help::new("storage query list-devices", &["--health --rank 2"]),
    Help::new("system query", &["--verbose", "--not-ok"]),
    Help::new("system health", &["", "--json"]),
    Help::new("system start", &["", "--ranks 2-3"]),
    Help::new("system stop", &["", "--rank-hosts node3"]),
    Help::new("system exclude", &["--ranks 2"]),
    Help::new(
        "pool create",
        &[
            "tank --size 10TB --user ada --properties rd_fac:1",
            "tank --size 50% --ranks 0-3",
            "tank --scm-size 16GiB --nvme-size 1TiB",
        ],
    )
    .properties(POOL, Create),
    Help::new("pool destroy", &["tank --recursive"]),
    Help::new("pool list", &["--verbose"]),
    Help::new("pool query", &["tank", "tank --health-only"]),
    Help::new("pool get-prop", &["tank", "tank rd_fac,scrub"]).properties(POOL, Show),
    Help::new("pool set-prop", &["tank scrub:timed,scrub_freq:86400"]).properties(POOL, Change),
    Help::new("pool update-acl", &["tank --entry A::bob@:rc", "tank --entry A:G:staff@:r"]),
    Help::new("pool extend", &["tank --ranks 4-5"]),
    Help::new("pool exclude", &["tank --ranks 2", "tank --ranks 2 --target-idx 0-3"]),
    Help::new("pool reintegrate", &["tank --ranks 2"]),
    Help::new("pool upgrade", &["tank"]),
];
