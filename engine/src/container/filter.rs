//! Lists of containers by conditions on their metadata (`daos_pool_filter_cont`).

use crate::container::state::ContService;
use crate::pool_db::props;
use crate::pool_db::records::Container;
use daos_common::props::co;
use daos_common::{Der, Result};
use daos_wire::pool::{ContEntry, ContInfo, FILTER_PARTS_MAX, FilterKey, PoolFilterContReply, PoolFilterContRequest};
use uuid::Uuid;

impl ContService {
    /// The containers that meet the conditions, with their state.
    ///
    /// # Errors
    /// `NO_HDL`; `INVAL`: too many conditions.
    pub fn filter_containers(&self, request: PoolFilterContRequest) -> Result<PoolFilterContReply> {
        self.db.handle(request.handle)?;
        let parts = &request.parts;
        if parts.len() > FILTER_PARTS_MAX {
            return Err(Der::INVAL.err(format!("{} conditions; at most {FILTER_PARTS_MAX}", parts.len())));
        }
        let state = self.db.state.borrow();
        let by_label = state.index.labels.groups().flatten();
        let mut containers: Vec<ContInfo> = by_label.map(|uuid| self.info(*uuid, &state.conts[uuid])).collect();
        drop(state);
        containers.retain(|info| {
            let mut met = parts.iter().map(|part| part.comparison.holds(field(info, part.key), part.value));
            parts.is_empty() || if request.any { met.any(|met| met) } else { met.all(|met| met) }
        });
        Ok(PoolFilterContReply { containers })
    }

    fn info(&self, uuid: Uuid, cont: &Container) -> ContInfo {
        let state = self.db.state.borrow();
        let snapshots = state.snapshots.of(uuid);
        ContInfo {
            id: ContEntry { uuid, label: props::label(&cont.props, co::LABEL).to_owned() },
            newest_snapshot: snapshots.newest().unwrap_or(0),
            handles: self.handle_count(uuid),
            snapshots: snapshots.count() as u32,
            open_time: cont.open_time,
            modify_time: cont.modify_time,
        }
    }
}

fn field(info: &ContInfo, key: FilterKey) -> u64 {
    match key {
        FilterKey::OpenTime => info.open_time,
        FilterKey::ModifyTime => info.modify_time,
        FilterKey::Snapshots => u64::from(info.snapshots),
        FilterKey::Handles => u64::from(info.handles),
    }
}
