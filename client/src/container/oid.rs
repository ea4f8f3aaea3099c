//! Making object ids: the class from the caller, or from the container's redundancy and the pool's size.

use super::handle::Container;
use crate::pool::handle::Pool;
use crate::runtime::context::Context;
use daos_common::oclass::{ObjectClass, Redundancy, Surroundings};
use daos_common::pool_map::DomainKind;
use daos_common::props::{Prop, PropValue, co, po};
use daos_common::{Der, Error, ObjectId, Result, oclass, props};
use std::rc::Rc;

/// The remedy where a pool has too few hosts, but enough engines.
const BY_RANK: &str = "create the container with the property rd_lvl:rank, which counts engines instead of hosts";

impl Container {
    /// The id for the 96 user bits in `user` (`daos_obj_generate_oid`): type `otype`, class `class`, or one chosen for
    /// the type and `hints` when that is 0.
    ///
    /// # Errors
    /// `INVAL`: no such type or class, or the pool is too small for it. A class that was registered in the container and
    /// that this process has not seen yet is asked for: as [`Container::query`].
    pub fn generate_oid(&self, user: ObjectId, otype: u8, class: u32, hints: u32) -> Result<ObjectId> {
        let class = self.resolve_class(class)?;
        let generate = |around: &Surroundings| oclass::generate_oid(user, otype, class, hints, around);
        let has_fixed_size =
            ObjectClass::from_id(class).is_ok_and(|it| class != 0 && it.groups() != oclass::GROUPS_MAX);
        match generate(&self.surroundings()?) {
            // Such an ID doesn't depend on the pool's size, so it may use what the pool has gained.
            Err(_) if has_fixed_size && let Ok(oid) = generate(&self.present_surroundings()?) => Ok(oid),
            outcome => outcome.map_err(|error| self.with_alternative(error, &|around| generate(around).is_ok())),
        }
    }

    /// As [`Container::generate_oid`], for a caller that stores the ID and never makes it again: by the pool as it is now. A class that
    /// doesn't fit while ranks are out is taken by the pool as it was.
    ///
    /// # Errors
    /// As [`Container::generate_oid`].
    pub fn generate_stored_oid(&self, user: ObjectId, otype: u8, class: u32, hints: u32) -> Result<ObjectId> {
        let around = self.present_surroundings()?;
        let widest = self.placer()?.widest_group(around.redundancy_factor);
        generate_within(user, otype, self.resolve_class(class)?, hints, &around, widest)
            .or_else(|_| self.generate_oid(user, otype, class, hints))
    }

    fn present_surroundings(&self) -> Result<Surroundings> {
        let factor = u32::try_from(self.number_prop(co::REDUN_FAC).unwrap_or(0)).unwrap_or(0);
        Ok(self.placer()?.present_surroundings(factor, self.reserved_targets))
    }

    /// Adds to the refusal of a class which other container of this pool would take it.
    #[cold]
    fn with_alternative(&self, error: Error, fits: &dyn Fn(&Surroundings) -> bool) -> Error {
        let factor = self.number_prop(co::REDUN_FAC).unwrap_or(0) as u32;
        let fits_at = |level| fits(&Surroundings::of_pool(&self.pool.map(), level, factor, self.reserved_targets));
        if fits_at(self.redundancy_level()) {
            let grown = "a new container: this one counts the pool as it was before its extension";
            error.with_message(format!("{}, or {grown}", error.message()))
        } else if fits_at(DomainKind::Rank) {
            error.with_message(format!("{}, or {BY_RANK}", error.message()))
        } else {
            error
        }
    }

    /// That an object may be opened; whether it may be written only if it exists. That is so of a class below the redundancy factor in
    /// a container of the first release, which may have such objects.
    ///
    /// # Errors
    /// `INVAL`: its class is below the factor of any other container.
    pub(crate) fn check_class(&self, oid: ObjectId) -> Result<bool> {
        match self.check_factor(oid) {
            Ok(()) => Ok(false),
            Err(error) if self.enforces_factor() => Err(error),
            Err(_) => Ok(true),
        }
    }

    fn enforces_factor(&self) -> bool {
        props::unpack_status(self.number_prop(co::STATUS).unwrap_or(0)).1 & props::STATUS_ENFORCES_FACTOR != 0
    }

    /// That an object's class tolerates as many failures as the redundancy factor says.
    ///
    /// # Errors
    /// `INVAL`.
    pub(crate) fn check_factor(&self, oid: ObjectId) -> Result<()> {
        let factor = self.number_prop(co::REDUN_FAC).unwrap_or(0);
        match ObjectClass::from_id(oid.class()) {
            Ok(class) if u64::from(class.tolerated_failures()) < factor => Err(Der::INVAL.err(format!(
                "object class {class} survives {} failures, but the container has rd_fac {factor}; choose another class, or a \
                 container with a lower rd_fac",
                class.tolerated_failures()
            ))),
            _ => Ok(()),
        }
    }

    /// The class for a table of the library's own: as many groups as there are targets and dkeys for, protected as the container demands.
    pub(crate) fn table_class(&self, dkeys: u32) -> Result<ObjectClass> {
        let factor = self.number_prop(co::REDUN_FAC).unwrap_or(0);
        let copies = u16::try_from(factor.saturating_add(1)).unwrap_or(u16::MAX);
        let groups = (self.surroundings()?.targets / u32::from(copies)).clamp(1, dkeys);
        ObjectClass::new(Redundancy::Replicas(copies), groups)
    }

    /// What decides the classes of its objects: the pool as it was when the container was made, so that an id made again is the same.
    pub(crate) fn surroundings(&self) -> Result<Surroundings> {
        let factor = u32::try_from(self.number_prop(co::REDUN_FAC).unwrap_or(0)).unwrap_or(0);
        Ok(self.placer()?.surroundings(factor, self.reserved_targets))
    }
}

impl Pool {
    /// Names the first object of a container that is to be created with `props`, unless they do: layouts such as PYTHON's
    /// start from it.
    ///
    /// # Errors
    /// `INVAL`: the pool is too small for the redundancy factor; as [`Pool::query`].
    pub(crate) async fn add_root(&self, context: &Rc<Context>, props: &mut Vec<Prop>) -> Result<()> {
        let surroundings = self.surroundings_of_new(context, props).await?;
        if props::get(props, co::ROOTS).is_none() {
            let root = oclass::generate_oid(ObjectId::default(), 0, 0, 0, &surroundings)?;
            let roots = [root, ObjectId::default(), ObjectId::default(), ObjectId::default()];
            props.push(Prop { number: co::ROOTS, value: PropValue::Bytes(props::pack_roots(&roots)) });
        }
        Ok(())
    }

    /// What decides the classes in a new container with `props`. Ranks that are out count, since they may come back.
    ///
    /// # Errors
    /// As [`Pool::add_root`].
    pub(super) async fn surroundings_of_new(&self, context: &Rc<Context>, props: &[Prop]) -> Result<Surroundings> {
        let factor = match props::get(props, co::REDUN_FAC) {
            Some(_) => props::number(props, co::REDUN_FAC),
            None => props::number(&self.query(context, false, vec![po::REDUN_FAC]).await?.props, po::REDUN_FAC),
        };
        let factor = u32::try_from(factor).unwrap_or(0);
        let at = |level| Surroundings::of_pool(&self.map(), level, factor, reserved_targets());
        let around = at(DomainKind::of_property(props::number(props, co::REDUN_LVL)));
        if factor < around.domains {
            return Ok(around);
        }
        let remedy = if factor < at(DomainKind::Rank).domains { BY_RANK } else { "use a pool on more hosts" };
        Err(Der::INVAL.err(format!(
            "rd_fac:{factor} needs {} fault domains, the pool has {}; lower rd_fac, or {remedy}",
            u64::from(factor) + 1,
            around.domains
        )))
    }
}

/// What the environment says of targets that "as many as fit" leaves free.
pub(crate) fn reserved_targets() -> u32 {
    std::env::var("D_GX_RESERVED").ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

/// As [`oclass::generate_oid`], where a default class has at most `widest` shards in a group.
fn generate_within(
    user: ObjectId,
    otype: u8,
    class: u32,
    hints: u32,
    around: &Surroundings,
    widest: Option<u32>,
) -> Result<ObjectId> {
    let is_limited = class == oclass::UNKNOWN && widest.is_some();
    let class = if is_limited { oclass::choose_within(otype, hints, around, widest)?.id() } else { class };
    oclass::generate_oid(user, otype, class, hints, around)
}
