//! More requests than a service thread works on at once.

use crate::Scene;
use daos_fabric::{Request, Task};
use daos_wire::Opcode;
use daos_wire::history::ContSnapWaitRequest;
use std::time::Duration;

/// Aim: an engine's request doesn't wait behind those of clients.
#[test]
fn engines_pass_waiting_clients() {
    Scene::play(1, 1, "S1", async |Scene { world, client, .. }| {
        let send = |opcode: Opcode, body: Vec<u8>| {
            let endpoint = world.narrator.endpoint().clone();
            let request = Request { opcode: opcode as u16, body, payload: &[], timeout: Duration::from_secs(60) };
            world
                .narrator
                .spawn(async move { endpoint.call(&endpoint.peer("memory://rank0")?, request).await.map(drop) })
        };
        let wait = ContSnapWaitRequest {
            pool: client.container.pool().uuid(),
            cont_handle: client.container.handle(),
            epoch: 0,
        };
        let waiting: Vec<_> =
            (0..4200).map(|_| send(Opcode::ContSnapWait, daos_wire::encode(&wait).unwrap())).collect();
        world.sleep(Duration::from_millis(10)).await;
        send(Opcode::GroupMapFetch, Vec::new()).await.unwrap();
        assert!(!waiting.iter().any(Task::is_finished));
    });
}
