//! What usually causes an error, and what to do about it, where its code alone tells: the tools add it to a message without a remedy.

use daos_common::{Cause, Der, Error};

/// The error with the usual remedy of its code, unless it has its own.
pub(crate) fn with_advice(error: &Error) -> Error {
    let code = match error.known_cause() {
        None => Some(error.code()),
        Some(Cause::Underlying(code)) => Some(code),
        // The usual cause of the code would mislead.
        Some(_) => None,
    };
    code.and_then(advice).map_or_else(|| error.clone(), |remedy| error.clone().or_remedy(remedy))
}

/// Where to find a command that users often try at the wrong tool. `group` is the word before it.
pub(crate) fn other_tool(tool: &str, group: &str, command: &str) -> Option<String> {
    let (other, group) = match (tool, group, command) {
        ("daos", "pool", "create" | "destroy" | "extend" | "evict" | "set-prop" | "get-acl" | "update-acl") => {
            ("dmg", "pool")
        }
        ("daos", "system" | "sys", "start" | "stop") => ("dmg", "system"),
        ("dmg", "container" | "cont", "create" | "destroy" | "list" | "query" | "get-acl" | "update-acl") => {
            ("daos", "container")
        }
        _ => return None,
    };
    Some(format!("`{group} {command}` is not a command of {tool}; run `{other} {group} {command}`"))
}

/// Usual cause and remedy in one line; `None` where only the message can know.
fn advice(code: Der) -> Option<&'static str> {
    Some(match code {
        Der::NO_PERM => {
            "the access control list doesn't allow it to this user, or a file has another owner: see `dmg pool get-acl`, \
             `daos container get-acl`, and as whom this runs"
        }
        Der::NO_HDL => {
            "a connection was closed or evicted meanwhile (`dmg pool evict`, `dmg system cleanup`): open it again"
        }
        Der::UNREACH => {
            "a daemon doesn't run, or the network doesn't let through: check daos_server on the configured hosts"
        }
        Der::NOSPACE => {
            "storage is full: free some or ask for less; `dmg pool list` and `dmg storage query usage` show both"
        }
        Der::NOMEM => "memory is short: end other programs, or give engines fewer targets",
        Der::NOSYS => {
            "the other side is of another version or doesn't serve this: compare `version` and `server-version`"
        }
        Der::TIMEDOUT => "a server is slow or stuck, and may complete it yet: look at the effect before trying again",
        Der::BUSY => "something uses it: close that, or use the command's force option if it has one",
        Der::AGAIN | Der::INPROGRESS => "something else is under way with it: try again in a moment",
        Der::PROTO | Der::UNREG | Der::MISMATCH => {
            "programs of different versions talk to each other: install the same everywhere"
        }
        Der::OOG | Der::GRPVER => "a rank isn't in the system, or not yet everywhere: `dmg system query` shows who is",
        Der::HG | Der::HG_FATAL | Der::NOREPLY => {
            "the fabric lost a message or an engine ended: see `dmg system query` and the engines' logs"
        }
        Der::EXCLUDED => {
            "the rank was taken out of the system: `dmg system query -v` says why, `clear-exclude` and `start` take it in"
        }
        Der::HLC_SYNC => "the clocks of hosts are too far apart: have all follow the same time server",
        Der::IO | Der::NVME_IO => {
            "a disk or file fails: see the engine's log, `dmg storage query list-devices --health` and `dmesg`"
        }
        Der::CSUM => "data was damaged on its way or on a disk: see `daos container check` and the health of devices",
        Der::DATA_LOSS => {
            "bring back ranks that are away (`dmg system query`); overwrite or remove what `daos container list-lost` names"
        }
        Der::RF => {
            "more fault domains are away than the redundancy factor covers: bring ranks back, or accept the loss with \
             `daos container set-prop status:healthy`"
        }
        Der::DF_INVAL => "what is stored is damaged or of another system: check the paths in the configuration first",
        Der::DF_INCOMPT => {
            "what is stored was written by another version: use that version, or format again (destroys the data)"
        }
        Der::STALE | Der::SHUTDOWN => "the service moves to another engine: try again in a moment",
        Der::NOTLEADER => "try again in a moment; if the service still has no leader, start a majority of its replicas",
        Der::NOTREPLICA => "this host doesn't hold the system's database: name one of mgmt_svc_replicas in `hostlist`",
        Der::NO_SERVICE => "no engine that could answer is up: see `dmg system query`, and start or format what isn't",
        Der::TX_RESTART => "others changed the same data at the same time: do it again",
        Der::TX_UNCERTAIN => "an engine ended while it was committed: look whether it was before doing it again",
        Der::AGENT_COMM => {
            "daos_agent doesn't run on this machine, or elsewhere: DAOS_AGENT_DRPC_DIR names its directory"
        }
        Der::AGENT_INCOMPAT => {
            "daos_agent and libdaos are of different versions: install the same, and restart the agent"
        }
        Der::CONTROL_INCOMPAT => {
            "versions or system names differ: compare `name` in the configuration files of both sides"
        }
        Der::NO_CERT | Der::BAD_CERT => {
            "a certificate is missing, too old, or for another component: see `transport_config` in the configuration"
        }
        _ => return None,
    })
}
