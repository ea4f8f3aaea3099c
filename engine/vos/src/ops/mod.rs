//! Operations on one container: update, fetch, punch, enumeration and queries.

pub(crate) mod container;
pub(crate) mod count;
pub(crate) mod fetch;
pub(crate) mod insert;
pub(crate) mod list;
pub(crate) mod locate;
pub(crate) mod overwritten;
pub(crate) mod pin;
pub(crate) mod placement;
pub(crate) mod punch;
pub(crate) mod query;
pub(crate) mod resend;
pub(crate) mod rows;
pub(crate) mod times;
pub(crate) mod update;
