//! Properties: what a new pool or container gets, what may change, who owns it.

use super::records::Change;
use daos_common::acl::{Acl, Ownership, perm};
use daos_common::data_format::DataFormat;
use daos_common::pool_map::PoolMap;
use daos_common::props::{CONTAINER, ENCRYPT_GCM128, ENCRYPT_GCM256, POOL, Prop, PropValue, Settable, co, po};
use daos_common::{Der, Epoch, Rank, Result, props};
use uuid::Uuid;

/// `scrub` = `lazy` (`DAOS_SCRUB_MODE_LAZY`), which new pools have. One that has no such property stored doesn't scrub.
pub(crate) const SCRUB_LAZY: u64 = 1;

/// What a pool service is made with.
pub struct Creation {
    /// Stores the size of its targets.
    pub(crate) size: Change,
    /// The pool.
    pub pool: Uuid,
    /// Its first map.
    pub map: PoolMap,
    /// All of its properties, see [`Creation::props`].
    pub props: Vec<Prop>,
    /// Ranks of the service.
    pub service_ranks: Vec<Rank>,
    /// Now.
    pub created: Epoch,
}

impl Creation {
    /// A new pool's properties: the defaults, those asked for, owner and ACL.
    ///
    /// # Errors
    /// `INVAL`: names the property.
    pub fn props(asked: &[Prop], owner: Ownership, acl: &Acl) -> Result<Vec<Prop>> {
        props::validate_all(asked)?;
        warn_of_idle(asked);
        let mut all = props::defaults(POOL);
        props::merge(&mut all, &[Prop { number: po::SCRUB_MODE, value: PropValue::Number(SCRUB_LAZY) }]);
        props::merge(&mut all, asked);
        let own = [
            Prop { number: po::OWNER, value: PropValue::Text(owner.user) },
            Prop { number: po::OWNER_GROUP, value: PropValue::Text(owner.group) },
            Prop { number: po::ACL, value: PropValue::Bytes(acl.to_bytes()) },
        ];
        props::validate_all(&own)?;
        props::merge(&mut all, &own);
        Ok(all)
    }
}

/// Numbers of the properties that say who may do what: owner, owner group, ACL.
pub type SecurityNumbers = [u32; 3];

/// Those of a pool.
pub const POOL_SECURITY: SecurityNumbers = [po::OWNER, po::OWNER_GROUP, po::ACL];
/// Those of a container.
pub const CONT_SECURITY: SecurityNumbers = [co::OWNER, co::OWNER_GROUP, co::ACL];

/// Owner and ACL of a list of properties.
///
/// # Errors
/// `DF_INVAL`: the stored ACL is damaged.
pub fn security(list: &[Prop], numbers: SecurityNumbers) -> Result<(Ownership, Acl)> {
    let [user, group, acl] = numbers;
    let owner = Ownership { user: props::text(list, user).to_owned(), group: props::text(list, group).to_owned() };
    let acl = match props::get(list, acl) {
        Some(PropValue::Bytes(bytes)) => {
            Acl::from_bytes(bytes).map_err(|error| Der::DF_INVAL.err(format!("stored ACL: {}", error.message())))?
        }
        _ => Acl::default(),
    };
    Ok((owner, acl))
}

/// A new container's properties: the defaults, what it inherits from the pool, the creator's, owner and ACL.
///
/// # Errors
/// `INVAL`: names the property; `NO_PERM`: one that only the system sets.
pub fn for_new_container(asked: &[Prop], pool: &[Prop], owner: &Ownership) -> Result<Vec<Prop>> {
    props::validate_all(asked)?;
    for prop in asked {
        let info = props::by_number(prop.number)?;
        if !CONTAINER.iter().any(|own| own.number == prop.number) {
            return Err(Der::INVAL.err(format!("{:?} is not a property of containers", info.key)));
        }
        // Who copies a container with its objects goes on after their numbers.
        if info.settable == Settable::Never && prop.number != co::ALLOCED_OID {
            return Err(Der::INVAL.err(format!("property {:?} is set by the system only", info.key)));
        }
    }
    let creator = daos_common::acl::canonical(&owner.user);
    if props::get(asked, co::OWNER).is_some() && props::text(asked, co::OWNER) != creator {
        let text = format!("{creator} can't make a container in the name of another user; set its owner afterwards");
        return Err(Der::INVAL.err(text));
    }
    let is_safe = matches!(props::number(asked, co::ENCRYPT), ENCRYPT_GCM128 | ENCRYPT_GCM256);
    match (props::number(asked, co::ENCRYPT), data_format(asked)?.key) {
        (0, None) => {}
        (_, Some(_)) if is_safe => {}
        (_, Some(_)) => return Err(Der::INVAL.err("a data key goes with encryption aes-gcm256 or aes-gcm128")),
        (_, None) => {
            let text = "encryption without a data key: the data would be stored as clear text; upgrade the client";
            return Err(Der::NOTSUPPORTED.err(text));
        }
    }
    warn_of_idle(asked);
    let mut all = props::defaults(CONTAINER);
    // A container without a label has none; the default text is for showing.
    all.retain(|prop| prop.number != co::LABEL && prop.number < co::EXTENSIONS);
    let inherit = [
        (po::REDUN_FAC, co::REDUN_FAC),
        (po::EC_CELL_SZ, co::EC_CELL_SZ),
        (po::EC_PDA, co::EC_PDA),
        (po::RP_PDA, co::RP_PDA),
        (po::PERF_DOMAIN, co::PERF_DOMAIN),
        (po::OBJ_VERSION, co::OBJ_VERSION),
        (po::GLOBAL_VERSION, co::GLOBAL_VERSION),
    ];
    let inherited = inherit.map(|(from, to)| Prop { number: to, value: PropValue::Number(props::number(pool, from)) });
    props::merge(&mut all, &inherited);
    let owned = [(co::OWNER, &owner.user), (co::OWNER_GROUP, &owner.group)];
    let owned = owned.map(|(number, name)| Prop { number, value: PropValue::Text(name.clone()) });
    props::merge(&mut all, &owned);
    props::merge(&mut all, asked);
    Ok(all)
}

/// Checks properties that are to change after creation.
///
/// # Errors
/// `INVAL`: names the property and why it may not.
pub fn check_changes(changes: &[Prop], table: &'static [props::Info], also: &[u32]) -> Result<()> {
    props::validate_all(changes)?;
    for change in changes {
        let info = props::by_number(change.number)?;
        if !table.iter().any(|own| own.number == change.number) {
            return Err(Der::INVAL.err(format!("property {:?} belongs to something else", info.key)));
        }
        if info.settable != Settable::Always && !also.contains(&change.number) {
            let refusal = Der::NO_PERM.err(format!("property {:?} cannot be changed after creation", info.key));
            return Err(refusal.or_remedy("create a new one with it, and copy the data"));
        }
    }
    Ok(())
}

/// How a container's values are stored.
///
/// # Errors
/// `INVAL`: in a format of a later version.
pub fn data_format(list: &[Prop]) -> Result<DataFormat> {
    DataFormat::parse(props::text(list, co::DATA_FORMAT))
}

/// Checks that a change of a container's data format only replaces its wrapped key.
///
/// # Errors
/// `NO_PERM`.
pub fn check_rekey(list: &[Prop], changes: &[Prop]) -> Result<()> {
    let form = |list| data_format(list).map(|format| (format.version, format.key.is_some()));
    match props::get(changes, co::DATA_FORMAT).is_none() || form(list)? == form(changes)? {
        true => Ok(()),
        false => Err(Der::NO_PERM.err("property \"data_format\" cannot be changed after creation")),
    }
}

/// The label of a list; empty if there is none.
pub fn label(list: &[Prop], number: u32) -> &str {
    match props::text(list, number) {
        daos_common::label::NO_CONT_LABEL | daos_common::label::NO_POOL_LABEL => "",
        label => label,
    }
}

/// The properties wanted: all for `[u32::MAX]`.
pub fn select(list: &[Prop], wanted: &[u32]) -> Vec<Prop> {
    let all = wanted == [u32::MAX];
    list.iter().filter(|prop| all || wanted.contains(&prop.number)).cloned().collect()
}

pub(crate) fn warn_of_idle(list: &[Prop]) {
    list.iter().filter_map(props::without_effect).for_each(|warning| tracing::warn!("{warning}"));
}

/// Whether permissions let properties be read.
pub fn may_read_props(permissions: u64) -> bool {
    permissions & (perm::GET_PROP | perm::READ) != 0
}
