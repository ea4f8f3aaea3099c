//! Pool and container handles that are borrowed from another mount ([`crate::container::handle_file`]).

use daos_api::{Container, Pool, PropList};
use daos_common::props::{co, po};
use daos_common::{Der, Result};
use uuid::Uuid;

/// Another mount's handles. Dropping them leaves them open there.
pub struct Borrowed {
    /// The container; dropped before its pool.
    pub container: Container,
    /// The pool.
    pub pool: Pool,
    /// They allow writing.
    pub is_writable: bool,
}

impl Borrowed {
    /// Checks that they are open, and those of the pool and container with these labels or UUIDs.
    ///
    /// # Errors
    /// `INVAL`: they are another's; `NO_HDL`: they were closed.
    pub fn check(&self, pool: &str, container: &str) -> Result<()> {
        let (mut of_pool, mut of_container) = (PropList::query(&[po::LABEL]), PropList::query(&[co::LABEL]));
        let hint = "using the handles, which last only as long as the mount that dumped them";
        let pool_uuid = self.pool.as_ref().query(0).map_err(|error| error.at(hint))?.uuid;
        self.pool.as_ref().query_props(&mut of_pool)?;
        let uuid = self.container.as_ref().query(&mut of_container).map_err(|error| error.at(hint))?.uuid;
        let is = |name: &str, uuid, label: Option<String>| {
            Uuid::parse_str(name) == Ok(uuid) || label.as_deref() == Some(name)
        };
        if is(pool, pool_uuid, of_pool.text(po::LABEL)) && is(container, uuid, of_container.text(co::LABEL)) {
            return Ok(());
        }
        Err(Der::INVAL.err(format!("it is for container {uuid} of pool {pool_uuid}, not for {container} of {pool}")))
    }
}
