//! `daos container`: life, properties, access control.

use crate::dfuse::once_closed;
use crate::{Open, Tool, files, names, open_cont};
use daos_api::ContRef;
use daos_api::{Container, DfsAttributes, Pool, PropList, create_posix, query_posix, set_posix_owner};
use daos_cli::{Outcome, acl};
use daos_common::acl::{OPEN_EVICT, OPEN_EVICT_ALL, OPEN_RO_MDSTATS, Principal};
use daos_common::data_format::DataFormat;
use daos_common::label::check_label;
use daos_common::oclass::ObjectClass;
use daos_common::props::{self, CONT_LAYOUT_POSIX, CONT_LAYOUT_UNKNOWN, CONTAINER, Info, Kind, Settable, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Error, Result, flags};
use daos_dfs::uns;
use daos_tool::cli::{ContArgs, ContCreate};
use daos_tool::{options, view};
use serde_json::Value;
use std::path::Path;

/// Bit of a pool query: nothing but what is always told.
const QUERY_NOTHING: u64 = 0;

impl Tool {
    pub fn cont_create(&self, wanted: ContCreate) -> Result<Outcome> {
        let pool_name = match (&wanted.pool, &wanted.path) {
            (Some(pool), _) => pool.clone(),
            (None, Some(path)) => pool_of(path)?,
            (None, None) => return Err(Der::INVAL.err("name a pool")),
        };
        let layout = options::layout(wanted.layout.as_deref())?;
        let attributes = posix_attributes(&wanted)?;
        if layout != CONT_LAYOUT_POSIX && attributes != DfsAttributes::default() {
            let text =
                "--chunk-size, --oclass, --dir-oclass, --file-oclass, --hints and --mode go only with --type POSIX";
            return Err(Der::INVAL.err(text));
        }
        if ObjectClass::from_id(attributes.dir_class).is_ok_and(ObjectClass::is_erasure) {
            daos_cli::warn("--dir-oclass has no effect: directories can't be erasure-coded; choose a replicated class");
        }
        let pairs = wanted.attrs.as_deref().map_or(Ok(vec![]), options::pairs)?;
        let values = create_props(&wanted, layout)?;
        let mut props = PropList::from_values(&values)?;

        let pool = self.connect(&pool_name, true)?;
        let made = match layout {
            CONT_LAYOUT_POSIX => create_posix(pool.as_ref(), &mut props, &attributes),
            _ => Container::create(pool.as_ref(), &mut props),
        };
        let name = wanted.label.as_deref().unwrap_or("without label");
        let uuid =
            made.map_err(|error| error.at(format!("creating container {name} in pool {pool_name}")))?.to_string();
        let cont = open_cont(&pool, &pool_name, &uuid, Open::Write)?;
        if !pairs.is_empty() {
            cont.as_ref().set_attrs(&pairs).map_err(|error| error.at(format!("attributes of container {uuid}")))?;
        }
        if let Some(path) = &wanted.path
            && let Err(error) = uns::link(pool.as_ref(), &uuid, path)
        {
            drop(cont);
            // The first error is the one to tell.
            let _ = Container::destroy(pool.as_ref(), &uuid, true);
            return Err(files::error(error).at(path.display()));
        }
        let outcome = describe(&pool, &cont)?;
        let text =
            format!("Successfully created container {uuid} type {}\n{}", view::layout_name(layout), outcome.text);
        Ok(Outcome { text, ..outcome })
    }

    pub fn cont_list(&self, pool: &str, verbose: bool) -> Result<Outcome> {
        let handle = self.connect(pool, false)?;
        let found = handle.as_ref().list_containers().map_err(|error| error.at(format!("pool {pool}")))?;
        let look = |(uuid, _): &(uuid::Uuid, String)| {
            let mut list = PropList::query(&[co::LAYOUT_TYPE]);
            let cont = open_cont(&handle, pool, &uuid.to_string(), Open::Read).ok()?;
            cont.as_ref().query(&mut list).ok()?;
            Some(view::Details { layout: list.number(co::LAYOUT_TYPE)?, used_bytes: cont.as_ref().used_bytes().ok() })
        };
        let details: Option<Vec<_>> = verbose.then(|| found.iter().map(look).collect());
        Ok(view::containers(pool, &found, details.as_deref()))
    }

    pub fn cont_destroy(&self, which: &ContArgs, force: bool) -> Result<Outcome> {
        let (pool_name, name) = names(which)?;
        let pool = self.connect(&pool_name, true)?;
        let place = |error: Error| error.at(format!("destroying container {name} of pool {pool_name}"));
        if let Some(path) = &which.path {
            uns::destroy(pool.as_ref(), path, force).map_err(|error| place(files::error(error)))?;
            return Ok(Outcome::new(Value::Null, format!("Successfully destroyed container {}", path.display())));
        }
        once_closed(|| Container::destroy(pool.as_ref(), &name, force)).map_err(place)?;
        Ok(Outcome::new(Value::Null, format!("Successfully destroyed container {name}")))
    }

    pub fn cont_link(&self, pool_name: &str, name: &str, path: &Path) -> Result<Outcome> {
        let pool = self.connect(pool_name, false)?;
        options::check_name(name, "container")?;
        uns::link(pool.as_ref(), name, path)
            .map_err(|error| files::error(error).at(format!("linking container {name} to {}", path.display())))?;
        Ok(Outcome::default())
    }

    pub fn cont_query(&self, which: &ContArgs) -> Result<Outcome> {
        let (pool_name, name) = names(which)?;
        let pool = self.connect(&pool_name, false)?;
        let cont = open_cont(&pool, &pool_name, &name, Open::Read)?;
        describe(&pool, &cont).map_err(|error| error.at(format!("container {name}")))
    }

    pub fn get_prop(&self, which: &ContArgs, names: Option<&str>) -> Result<Outcome> {
        let mut wanted: Vec<&'static Info> = match names {
            None => CONTAINER.iter().filter(|info| info.number != co::TIMES_CLASS).collect(),
            Some(list) => {
                options::names(Some(list)).iter().map(|key| props::by_key(CONTAINER, key)).collect::<Result<_>>()?
            }
        };
        self.on_cont(which, Open::Read, |cont, place| {
            if names.is_none() {
                // The ACL takes a right of its own.
                let may_see_acl = cont.access().is_ok();
                wanted.retain(|info| may_see_acl || info.kind != Kind::Acl);
                wanted.sort_by_key(|info| info.key);
            }
            let numbers: Vec<u32> = wanted.iter().map(|info| info.number).collect();
            let mut list = PropList::query(&numbers);
            cont.query(&mut list)?;
            if numbers.contains(&co::ENCRYPT) || numbers.contains(&co::COMPRESS) {
                props::stored_as_written(&storage_props(cont)?)
                    .inspect(|why| daos_cli::warn(&format!("{place}: {why}")));
            }
            let found = wanted.iter().map(|info| Ok((*info, list.value(info)?))).collect::<Result<Vec<_>>>()?;
            Ok(view::properties(&place, &found))
        })
    }

    pub fn set_prop(&self, which: &ContArgs, pairs: Option<&str>) -> Result<Outcome> {
        let Some(pairs) = pairs else { return Err(Der::INVAL.err("name at least one property: name:value,...")) };
        let values = daos_cli::properties(CONTAINER, pairs)?;
        for value in &values {
            let info = props::by_number(value.number)?;
            if info.settable != Settable::Always {
                let refusal = Der::INVAL.err(format!("property {:?} can't be changed after creation", info.key));
                return Err(refusal.or_remedy("create a new container with it, and copy the data"));
            }
        }
        let mut list = PropList::from_values(&values)?;
        self.on_cont(which, Open::Write, |cont, _| {
            cont.set_props(&mut list)?;
            Ok(Outcome::new(Value::Null, "Properties were successfully set"))
        })
    }

    pub fn get_acl(&self, which: &ContArgs, outfile: Option<&Path>, force: bool, verbose: bool) -> Result<Outcome> {
        let outcome = self.on_cont(which, Open::Read, |cont, _| view::access(&cont.access()?, verbose))?;
        let Some(path) = outfile else { return Ok(outcome) };
        acl::write(path, &outcome.text, force)?;
        Ok(Outcome { text: format!("Wrote ACL to output file: {}\n", path.display()), ..outcome })
    }

    pub fn overwrite_acl(&self, which: &ContArgs, file: &Path) -> Result<Outcome> {
        let acl = acl::read(file, acl::Resource::Container)?;
        self.on_cont(which, Open::Write, |cont, _| {
            cont.overwrite_acl(&acl)?;
            view::access(&cont.access()?, false)
        })
    }

    pub fn update_acl(&self, which: &ContArgs, entry: Option<&str>, file: Option<&Path>) -> Result<Outcome> {
        let acl = match (entry, file) {
            (Some(entry), _) => acl::parse(entry, acl::Resource::Container).map_err(|error| error.at("--entry"))?,
            (None, Some(file)) => acl::read(file, acl::Resource::Container)?,
            (None, None) => return Err(Der::INVAL.err("give --entry or --acl-file")),
        };
        self.on_cont(which, Open::Write, |cont, _| {
            cont.update_acl(&acl)?;
            view::access(&cont.access()?, false)
        })
    }

    pub fn delete_acl(&self, which: &ContArgs, principal: &str) -> Result<Outcome> {
        let principal = Principal::parse(principal)?;
        self.on_cont(which, Open::Write, |cont, _| {
            cont.delete_acl(&principal)?;
            view::access(&cont.access()?, false)
        })
    }

    /// Gives a container to others. `foreign`: names that this machine need not know; for a POSIX container, whose root directory
    /// they get too, they then have numbers.
    pub fn set_owner(&self, which: &ContArgs, user: Owner<'_>, group: Owner<'_>, foreign: bool) -> Result<Outcome> {
        self.on_cont(which, Open::Write, |cont, place| {
            let mut list = PropList::query(&[co::LAYOUT_TYPE]);
            cont.query(&mut list)?;
            let is_posix = list.number(co::LAYOUT_TYPE) == Some(CONT_LAYOUT_POSIX);
            let lacks_number = |(name, number): Owner<'_>| name.is_some() && number.is_none();
            match (is_posix, foreign) {
                (true, true) if lacks_number(user) || lacks_number(group) => {
                    return Err(
                        Der::INVAL.err("--no-check wants the numbers of a POSIX container's owners: --uid, --gid")
                    );
                }
                (true, _) => {
                    set_posix_owner(cont, user.0.map(|name| (name, user.1)), group.0.map(|name| (name, group.1)))?;
                }
                (false, _) if user.1.or(group.1).is_some() => {
                    return Err(Der::INVAL.err("--uid and --gid are for POSIX containers"));
                }
                (false, true) => cont.set_foreign_owner(user.0, group.0)?,
                (false, false) => cont.set_owner(user.0, group.0)?,
            }
            Ok(Outcome::new(Value::Null, format!("Successfully set owner for {place}")))
        })
    }

    pub fn cont_rekey(&self, which: &ContArgs) -> Result<Outcome> {
        self.on_cont(which, Open::Write, |cont, place| {
            cont.rekey()?;
            let format = DataFormat::parse(props::text(&storage_props(cont)?, co::DATA_FORMAT))?;
            let master = format.key.map(|key| key.master).unwrap_or_default();
            Ok(Outcome::new(
                serde_json::json!({ "master_key": master }),
                format!("The master key of {place} is {master}"),
            ))
        })
    }

    /// Revokes the handles of a container that this user has, or everybody's.
    pub fn cont_evict(&self, which: &ContArgs, all: bool) -> Result<Outcome> {
        let (pool_name, name) = names(which)?;
        let pool = self.connect(&pool_name, all)?;
        // This exclusive open changes nothing, so it isn't recorded, and mounts can come back.
        let bits = if all { flags::OPEN_EX | OPEN_EVICT_ALL | OPEN_RO_MDSTATS } else { flags::OPEN_RO | OPEN_EVICT };
        Container::open(pool.as_ref(), &name, bits as u32)
            .map_err(|error| error.at(format!("container {name} of pool {pool_name}")))?;
        Ok(Outcome::new(
            Value::Null,
            format!("Revoked {} handles of container {name}", if all { "all" } else { "your" }),
        ))
    }
}

/// A principal, if there is to be a new one, and its number on this machine.
type Owner<'a> = (Option<&'a str>, Option<u32>);

/// The pool that a new path belongs to when it lies in a container.
pub fn pool_of(path: &Path) -> Result<String> {
    match uns::resolve(uns::above(path), uns::Options::default()) {
        Ok(found) => Ok(found.pool),
        Err(errno) => Err(match errno.cause() {
            Some(cause) => cause.at(format!("path {}", path.display())),
            None => Der::INVAL.err(format!("name a pool: {} lies in no container", path.display())),
        }),
    }
}

fn posix_attributes(wanted: &ContCreate) -> Result<DfsAttributes> {
    Ok(DfsAttributes {
        chunk_bytes: options::chunk_size(wanted.chunk_size.as_deref())?,
        class: options::class("--oclass", wanted.oclass.as_deref())?,
        dir_class: options::class("--dir-oclass", wanted.dir_oclass.as_deref())?,
        file_class: options::class("--file-oclass", wanted.file_oclass.as_deref())?,
        mode: options::mode(wanted.mode.as_deref())?,
        hints: wanted.hints.clone().unwrap_or_default(),
    })
}

fn create_props(wanted: &ContCreate, layout: u64) -> Result<Vec<Prop>> {
    let mut values = wanted.properties.as_deref().map_or(Ok(vec![]), |text| daos_cli::properties(CONTAINER, text))?;
    let mut add = |number, value| values.push(Prop { number, value });
    if layout != CONT_LAYOUT_UNKNOWN {
        add(co::LAYOUT_TYPE, PropValue::Number(layout));
    }
    if let Some(group) = &wanted.group {
        add(co::OWNER_GROUP, PropValue::Text(options::principal(group)));
    }
    if let Some(path) = &wanted.acl_file {
        add(co::ACL, PropValue::Bytes(acl::read(path, acl::Resource::Container)?.to_bytes()));
    }
    if let Some(label) = &wanted.label {
        check_label(label).map_err(|error| error.at("container"))?;
        if props::get(&values, co::LABEL).is_some() {
            return Err(Der::INVAL.err("the label is given twice: as an argument and as a property"));
        }
        values.push(Prop { number: co::LABEL, value: PropValue::Text(label.clone()) });
    }
    Ok(values)
}

/// The properties that say how a container's values are stored.
pub fn storage_props(cont: ContRef) -> Result<Vec<Prop>> {
    let numbers = [co::ENCRYPT, co::COMPRESS, co::DATA_FORMAT];
    let mut list = PropList::query(&numbers);
    cont.query(&mut list)?;
    let prop = |number| Ok(list.value(props::by_number(number)?)?.map(|value| Prop { number, value }));
    numbers.into_iter().filter_map(|number| prop(number).transpose()).collect()
}

/// Asks for everything that is shown of a container.
fn describe(pool: &Pool, cont: &Container) -> Result<Outcome> {
    let mut list = PropList::query(&[co::LABEL, co::LAYOUT_TYPE, co::REDUN_FAC, co::STATUS]);
    let info = cont.as_ref().query(&mut list)?;
    let number = |number| list.number(number).unwrap_or(0);
    let layout = number(co::LAYOUT_TYPE);
    let posix = match layout {
        // A POSIX container whose file system isn't there, or that can't be read, is shown without it.
        CONT_LAYOUT_POSIX => query_posix(pool.as_ref(), cont).ok(),
        _ => None,
    };
    let label = list.text(co::LABEL).filter(|label| label != daos_common::label::NO_CONT_LABEL).unwrap_or_default();
    let pool = pool.as_ref().query(QUERY_NOTHING).map_err(|error: Error| error.at("pool"))?.uuid;
    Ok(view::container(&view::ContView {
        pool,
        label,
        info,
        layout,
        redundancy: number(co::REDUN_FAC),
        unclean: props::unpack_status(number(co::STATUS)).0 == props::STATUS_UNCLEAN,
        has_lost_data: crate::lost::incomplete(cont.as_ref())?.is_some(),
        posix,
        storage: storage_props(cont.as_ref())?,
        quotas: cont.as_ref().quotas()?,
    }))
}
