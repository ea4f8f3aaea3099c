//! Changes of pool properties and of the ACL.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::pool_db::props::{check_changes, warn_of_idle};
use crate::pool_db::records::Change;
use daos_common::acl::{Acl, Ownership};
use daos_common::label::check_label;
use daos_common::pool_map::DomainKind;
use daos_common::props::{POOL, Prop, PropValue, po};
use daos_common::{Der, Result, props};
use std::rc::Rc;

impl PoolService {
    /// Changes pool properties, on an administrator's word.
    ///
    /// # Errors
    /// `INVAL`, `NO_PERM`: names the property; `NOSPACE`.
    pub async fn set_props(&self, cluster: &Rc<Cluster>, changes: &[Prop]) -> Result<()> {
        check_changes(changes, POOL, &[])?;
        let map = self.db.map();
        let hosts = map.count_domains(DomainKind::Node, |target| map.keeps_shards(target));
        let factor = props::get(changes, po::REDUN_FAC).map(|_| props::number(changes, po::REDUN_FAC));
        if let Some(factor) = factor.filter(|factor| *factor >= u64::from(hosts)) {
            return Err(Der::INVAL.err(format!(
                "rd_fac:{factor} needs {} hosts, and the pool has {hosts}; `dmg pool extend` adds some",
                factor + 1
            )));
        }
        warn_of_idle(changes);
        if let Some(PropValue::Text(label)) = props::get(changes, po::LABEL) {
            check_label(label)?;
        }
        let mut all = self.db.props();
        props::merge(&mut all, changes);
        let before = self.db.props();
        let is_same = |number| props::number(&all, number) == props::number(&before, number);
        if is_same(po::SPACE_RB) && is_same(po::DATA_THRESH) {
            return self.db.change(vec![Change::Props(all)]);
        }
        // Targets get these two with the map.
        let mut map = self.db.map();
        map.next_version()?;
        self.pool_map.publish(cluster, map, self.pool_map.losses(), vec![Change::Props(all)]).await
    }

    /// The pool's ACL with its owner.
    ///
    /// # Errors
    /// `DF_INVAL`: damaged.
    pub fn acl(&self) -> Result<(Ownership, Acl)> {
        self.db.security()
    }

    /// Changes the ACL.
    ///
    /// # Errors
    /// `INVAL`: the list would be malformed or too long; what `edit` says; `NOSPACE`.
    pub fn change_acl(&self, edit: impl FnOnce(&mut Acl) -> Result<()>) -> Result<(Ownership, Acl)> {
        let (owner, mut acl) = self.db.security()?;
        edit(&mut acl)?;
        let mut all = self.db.props();
        let value = PropValue::Bytes(acl.to_bytes());
        let change = Prop { number: po::ACL, value };
        props::validate_all(std::slice::from_ref(&change))?;
        props::merge(&mut all, &[change]);
        self.db.change(vec![Change::Props(all)])?;
        Ok((owner, acl))
    }
}
