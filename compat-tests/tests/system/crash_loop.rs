//! An engine that crashes soon after each automatic restart.

use crate::harness::{System, kill};
use daos_compat_tests::waiting::Waiting;
use std::time::Duration;

/// Aim: it is excluded from the pool, although each restart is quicker than SWIM's timeout. It returns when it is started.
#[test]
fn an_engine_in_a_crash_loop_is_excluded() {
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "128M"]);
    let joins = || system.logs().matches("engine 2: joined system").count();
    let pid = || {
        let logs = system.logs();
        let (_, rest) = logs.rsplit_once("engine 2: started, pid ").expect("a start");
        rest.split_whitespace().next().and_then(|pid| pid.parse().ok()).expect("a process ID")
    };
    let active_targets = || system.ask(&["pool", "query", "dev"]).and_then(|pool| pool["active_targets"].as_u64());
    let mut crashes = 0;
    while active_targets() != Some(2) {
        assert!(crashes < 40, "it is still in the pool");
        // Long enough to answer its peers.
        std::thread::sleep(Duration::from_millis(300));
        let before = joins();
        kill(pid());
        crashes += 1;
        system.wait_for("it is back or excluded", || joins() > before || active_targets() == Some(2));
    }
    system.said("dmg", &["system", "start"]);
    system.wait_for("it is reintegrated", || active_targets() == Some(3));
}
