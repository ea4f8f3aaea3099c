//! Waits for the daemons of a `dev` system, and creates its pool and container.

use super::children::{Agent, Environment, run_tool};
use super::configuration::Owner;
use super::site::{Settings, Site};
use super::sizes::{metadata_bytes, pool_data, pool_memory};
use crate::cli::DevArgs;
use crate::daemon;
use crate::engine::instance::{Instance, Status};
use crate::supervisor::secret;
use crate::system::member::MemberState;
use crate::system::state::PoolState;
use daos_common::{Der, Error, Result};
use daos_os::principals;
use daos_proto::drpc::AGENT_SOCKET;
use daos_proto::mgmt::{PoolCreateReq, PoolProperty, pool_property};
use std::path::Path;
use std::time::Duration;

/// Property of the containers of several engines: in a system that release 0.3 or earlier made, they are one fault domain.
pub(super) const BY_RANK: &str = "rd_lvl:rank";

/// From started processes to a pool and a container; whether they can be used.
pub(super) async fn make_ready(
    args: &DevArgs,
    daos_tool: &Path,
    running: &daemon::Running,
    agent: &mut Agent,
    site: &Site,
    settings: &Settings,
    environment: &Environment,
) -> Result<bool> {
    let mut is_complete = true;
    for index in 0..=settings.more_engines {
        is_complete &= joined(running.server.instance(index)?).await?;
    }
    if settings.secure {
        // The first engines may have joined before the last had the secret, and don't enforce it yet.
        secret::refresh(&running.server).await?;
    }
    site.release_data_claim();
    let pool = if is_complete { make_pool(args, running, settings).await? } else { Pool::Unavailable };
    agent.answers(&site.run.join(AGENT_SOCKET)).await?;
    if pool == Pool::Unavailable {
        return Ok(false);
    }
    let mut create = vec!["--json", "container", "create", &args.pool, &args.cont, "--type", "POSIX"];
    if settings.more_engines > 0 {
        create.extend(["--properties", BY_RANK]);
    }
    match run_tool(daos_tool, &create, environment).await {
        Err(error) if error.code() == Der::EXIST => Ok(true),
        // The user may have closed or filled the pool, and needs the system to undo that.
        Err(error) if pool == Pool::Found => {
            eprintln!("daos_server dev: {}", error.message());
            Ok(false)
        }
        outcome => outcome.map(|()| true),
    }
}

/// Waits until an engine has joined; `false` if the user has excluded it.
async fn joined(engine: &Instance) -> Result<bool> {
    let is_settled = |status: &Status| match status.state {
        MemberState::Joined => true,
        // With that code it is started again, for the checker.
        MemberState::Errored => status.failure != Some(Der::NOTAPPLICABLE),
        _ => false,
    };
    match engine.watch().wait_for(is_settled).await {
        Ok(status) if status.state == MemberState::Joined => Ok(true),
        Ok(status) if status.failure == Some(Der::EXCLUDED) => {
            eprintln!("daos_server dev: engine {}: {}", engine.index, status.info);
            Ok(false)
        }
        Ok(status) => Err(Der::NO_SERVICE.err(format!("the engine didn't come up: {}", status.info))),
        Err(_) => Err(Der::SHUTDOWN.err("the server ended")),
    }
}

/// What a start has done about the pool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pool {
    Created,
    Found,
    /// Pools of the user's own have the space, or the user has taken engines out of service.
    Unavailable,
}

/// Creates the pool unless it is there.
async fn make_pool(args: &DevArgs, running: &daemon::Running, settings: &Settings) -> Result<Pool> {
    let server = &running.server;
    if server.leads().await {
        if server.system()?.state().checker.enabled {
            eprintln!("daos_server dev: pools are out of service until `dmg check disable`");
            return Ok(Pool::Unavailable);
        }
        // An earlier start may have been killed while it made the pool. The server undoes that.
        while server.system()?.state().pool_by_label(&args.pool).is_some_and(|pool| pool.state != PoolState::Ready) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let state = server.system()?.state();
        if state.pool_by_label(&args.pool).is_some() {
            return Ok(Pool::Found);
        }
        if !state.pools.is_empty() {
            eprintln!("daos_server dev: the system here has other pools, so pool {:?} isn't made", args.pool);
            return Ok(Pool::Unavailable);
        }
    }
    let owner = Owner::of_process()?;
    let metadata = metadata_bytes(settings.md_on_ssd, settings.scm_bytes, settings.targets);
    let label = PoolProperty { number: 1, value: Some(pool_property::Value::Strval(args.pool.clone())) };
    let request = PoolCreateReq {
        uuid: uuid::Uuid::new_v4().to_string(),
        sys: settings.name.clone(),
        user: principals::of_name(&owner.user),
        user_group: principals::of_name(&owner.group),
        // Whoever reaches the sockets may use it.
        acl: ["A::OWNER@:rw", "A:G:GROUP@:rw", "A::EVERYONE@:rw"].map(str::to_string).to_vec(),
        properties: vec![label],
        // The rest is for the pool service and the layout of the tiers.
        tier_bytes: vec![
            pool_memory(settings.scm_bytes),
            pool_data(settings.data_bytes - metadata.min(settings.data_bytes)),
        ],
        ..Default::default()
    };
    let response = running.mgmt.lifecycle.pool_create(request).await?;
    if response.status == Der::NOSPACE.rc() {
        let remedy = "lower --size or --data-size, or choose another --dir or TMPDIR";
        return Err(Der::NOSPACE.err(format!("pool {:?} doesn't fit into the file system; {remedy}", args.pool)));
    }
    Error::from_status(response.status, format!("creating pool {:?}", args.pool)).map(|()| Pool::Created)
}
