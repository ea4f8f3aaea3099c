//! Examples, properties and units in the help of the most used commands.

use daos_cli::help::Help;
use daos_cli::help::PropertyUse::{Change, Create, Show};
use daos_common::props::CONTAINER;

/// The help of each.
pub const HELP: &[Help] = &[
    Help::new(
        "container create",
        &["tank home --type POSIX", "tank logs --type POSIX --properties rd_fac:1,compression:zstd"],
    )
    .properties(CONTAINER, Create),
    Help::new("container list", &["tank --verbose"]),
    Help::new("container query", &["tank home", "--path /mnt/home"]),
    Help::new("container destroy", &["tank home"]),
    Help::new("container get-prop", &["tank home", "tank home rd_fac,status"]).properties(CONTAINER, Show),
    Help::new("container set-prop", &["tank home quota_bytes:500GiB"]).properties(CONTAINER, Change),
    Help::new("container update-acl", &["tank home --entry A::bob@:rwt"]),
    Help::new("container create-snap", &["tank home --snap monday"]),
    Help::new("container check", &["tank home"]),
    Help::new(
        "container send",
        &[
            "tank home --snap monday --output monday.daos",
            "tank home --snap tuesday --from-snap monday -o tuesday.daos",
        ],
    ),
    Help::new("container receive", &["tank restored --input monday.daos"]).properties(CONTAINER, Create),
    Help::new(
        "filesystem copy",
        &["--src /data/run7 --dst daos://tank/home", "--src daos://tank/home/run7 --dst /scratch"],
    ),
    Help::new("filesystem set-attr", &["tank home --dfs-path /run7 --chunk-size 4MiB"]).sizes(),
    Help::new("pool query", &["tank"]),
];

#[cfg(test)]
mod tests {
    /// Aim: whoever copies an example has a command that parses.
    #[test]
    fn examples_parse() {
        daos_cli::help::assert_examples_parse::<crate::cli::Cli>(super::HELP);
    }
}
