//! What each component may call.

use Weight::{Change, Routine};
use daos_proto::control::Component;
use daos_proto::control::Component::{Admin, Agent, Server};

/// Whether a call is worth a line in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weight {
    /// It asks or reports: only its refusal is.
    Routine,
    /// It changes the system.
    Change,
}

/// Each method with those who may call it. Servers ask for members and pools too: only some have the system database.
const RIGHTS: &[(&str, &[Component], Weight)] = &[
    ("/ctl.CtlSvc/StorageScan", &[Admin], Routine),
    ("/ctl.CtlSvc/StorageFormat", &[Admin], Change),
    ("/ctl.CtlSvc/StorageNvmeRebind", &[Admin], Change),
    ("/ctl.CtlSvc/StorageNvmeAddDevice", &[Admin], Change),
    ("/ctl.CtlSvc/NetworkScan", &[Admin], Routine),
    ("/ctl.CtlSvc/CollectLog", &[Admin], Change),
    ("/ctl.CtlSvc/SmdQuery", &[Admin], Routine),
    ("/ctl.CtlSvc/SmdManage", &[Admin], Change),
    ("/ctl.CtlSvc/SetEngineLogMasks", &[Admin], Change),
    ("/ctl.CtlSvc/PrepShutdownRanks", &[Server], Change),
    ("/ctl.CtlSvc/StopRanks", &[Server], Change),
    ("/ctl.CtlSvc/ResetFormatRanks", &[Server], Change),
    ("/ctl.CtlSvc/StartRanks", &[Server], Change),
    ("/ctl.CtlSvc/CheckEngineRepair", &[Server], Change),
    ("/ctl.CtlSvc/Ping", &[Admin], Routine),
    ("/ctl.CtlSvc/HostHealth", &[Server], Routine),
    ("/ctl.CtlSvc/EngineCall", &[Server], Routine),
    ("/ctl.CtlSvc/SystemHealth", &[Admin], Routine),
    ("/mgmt.MgmtSvc/Join", &[Server], Change),
    ("/mgmt.MgmtSvc/ClusterEvent", &[Server], Routine),
    ("/mgmt.MgmtSvc/SystemEngineSecret", &[Server], Routine),
    ("/mgmt.MgmtSvc/SystemBackup", &[Server], Routine),
    ("/mgmt.MgmtSvc/LeaderQuery", &[Admin], Routine),
    ("/mgmt.MgmtSvc/SystemQuery", &[Admin, Server], Routine),
    ("/mgmt.MgmtSvc/SystemErase", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemStart", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemStop", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemExclude", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemDrain", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemOkToStop", &[Admin], Routine),
    ("/mgmt.MgmtSvc/SystemRebuildManage", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemSelfHealEval", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCleanup", &[Admin, Agent], Change),
    ("/mgmt.MgmtSvc/SystemCheckEnable", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckDisable", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckStart", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckStop", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckQuery", &[Admin], Routine),
    ("/mgmt.MgmtSvc/SystemCheckSetPolicy", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckGetPolicy", &[Admin], Routine),
    ("/mgmt.MgmtSvc/SystemCheckRepair", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemCheckEngineReport", &[Server], Routine),
    ("/mgmt.MgmtSvc/SystemSetAttr", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemGetAttr", &[Admin], Routine),
    ("/mgmt.MgmtSvc/SystemSetProp", &[Admin], Change),
    ("/mgmt.MgmtSvc/SystemGetProp", &[Admin, Server], Routine),
    ("/mgmt.MgmtSvc/PoolCreate", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolDestroy", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolQuery", &[Admin], Routine),
    ("/mgmt.MgmtSvc/PoolQueryTarget", &[Admin], Routine),
    ("/mgmt.MgmtSvc/PoolSetProp", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolGetProp", &[Admin], Routine),
    ("/mgmt.MgmtSvc/PoolGetACL", &[Admin], Routine),
    ("/mgmt.MgmtSvc/PoolOverwriteACL", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolUpdateACL", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolDeleteACL", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolExclude", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolDrain", &[Admin, Server], Change),
    ("/mgmt.MgmtSvc/PoolReintegrate", &[Admin, Server], Change),
    ("/mgmt.MgmtSvc/PoolEvict", &[Admin, Agent], Change),
    ("/mgmt.MgmtSvc/PoolExtend", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolResize", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolUpgrade", &[Admin], Change),
    ("/mgmt.MgmtSvc/PoolRebuildStart", &[Admin, Server], Change),
    ("/mgmt.MgmtSvc/PoolRebuildStop", &[Admin, Server], Change),
    ("/mgmt.MgmtSvc/PoolSelfHealEval", &[Admin, Server], Change),
    ("/mgmt.MgmtSvc/GetAttachInfo", &[Admin, Agent], Routine),
    ("/mgmt.MgmtSvc/ListPools", &[Admin, Server], Routine),
    ("/mgmt.MgmtSvc/ListContainers", &[Admin], Routine),
    ("/mgmt.MgmtSvc/ContSetOwner", &[Admin], Change),
    ("/mgmt.MgmtSvc/FaultInjectReport", &[Admin], Change),
    ("/mgmt.MgmtSvc/FaultInjectPoolFault", &[Admin], Change),
    ("/mgmt.MgmtSvc/FaultInjectMgmtPoolFault", &[Admin], Change),
    ("/ms.Replicas/Tell", &[Server], Routine),
];

/// Who may call `method` (`/package.Service/Method`), and its weight; nobody may call what isn't known.
pub fn of(method: &str) -> (&'static [Component], Weight) {
    let found = RIGHTS.iter().find(|(name, ..)| *name == method);
    found.map_or((&[], Change), |(_, components, weight)| (*components, *weight))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Full names of all methods of the `.proto` files below `folder`.
    fn methods(folder: &std::path::Path) -> Vec<String> {
        let mut found = Vec::new();
        for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                found.extend(methods(&path));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let (mut package, mut service) = ("", "");
            for line in text.lines() {
                let mut words = line.split([' ', ';', '(', '{']).filter(|word| !word.is_empty());
                match (words.next(), words.next()) {
                    (Some("package"), Some(name)) => package = name,
                    (Some("service"), Some(name)) => service = name,
                    (Some("rpc"), Some(name)) => found.push(format!("/{package}.{service}/{name}")),
                    _ => {}
                }
            }
        }
        found
    }

    /// Aim: every method of the protocol has its one line, and over all methods and components nobody may call more than
    /// what it is there for.
    #[test]
    fn all_methods_and_components() {
        let methods = methods(&std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/proto"));
        assert!(methods.len() >= 65, "{}", methods.len());
        let agent = ["GetAttachInfo", "PoolEvict", "SystemCleanup"];
        let server_alone = [
            "SystemEngineSecret",
            "SystemBackup",
            "HostHealth",
            "EngineCall",
            "Join",
            "ClusterEvent",
            "PrepShutdownRanks",
            "StopRanks",
            "StartRanks",
            "ResetFormatRanks",
            "CheckEngineRepair",
            "SystemCheckEngineReport",
            "Tell",
        ];
        let server_too = [
            "PoolDrain",
            "PoolReintegrate",
            "PoolRebuildStart",
            "PoolRebuildStop",
            "PoolSelfHealEval",
            "SystemGetProp",
            "SystemQuery",
            "ListPools",
        ];
        for method in &methods {
            assert_eq!(RIGHTS.iter().filter(|(name, ..)| name == method).count(), 1, "{method}: lines in the table");
            let name = method.rsplit('/').next().unwrap();
            for component in [Admin, Agent, Server] {
                let expected = match component {
                    Admin => !server_alone.contains(&name),
                    Agent => agent.contains(&name),
                    Server => server_alone.contains(&name) || server_too.contains(&name),
                };
                assert_eq!(of(method).0.contains(&component), expected, "{method} by {component:?}");
            }
        }
        assert_eq!(RIGHTS.len(), methods.len(), "a line is for no method");
        assert!(of("/mgmt.MgmtSvc/Nonsense").0.is_empty());
    }
}
