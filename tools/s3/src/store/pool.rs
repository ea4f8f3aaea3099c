//! The pool: its connection, the cache of open buckets, and making and destroying buckets.
//!
//! Cost: a query of the pool service per second for the pool and for each bucket in use, which is how late a changed ACL counts.

use super::bucket::{Bucket, Right, Security, Session};
use super::{removal, uploads};
use crate::base::config::Config;
use crate::base::error::{Error, Result, refuse};
use crate::base::locked;
use crate::base::users::User;
use daos_api::{Container, Pool, PropList};
use daos_common::acl::{self, Acl, Entry, PoolAccess, Principal, perm};
use daos_common::props::{co, po};
use daos_common::{flags, label};
use daos_dfs::admin::cont;
use daos_dfs::errno::Errno;
use daos_dfs::layout::superblock::Attributes;
use daos_dfs_objects::{Store, system_time};
use s3s::S3ErrorCode;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};
use uuid::Uuid;

/// How long an ACL is believed.
const CHECKED_FOR: Duration = Duration::from_secs(1);
/// After this time without a request a container is closed, so that its owner can destroy it.
const IDLE_LIMIT: Duration = Duration::from_secs(10);
/// Between two searches of a bucket for abandoned uploads.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);
/// How long DeleteBucket waits for writes to end.
const DRAIN_LIMIT: Duration = Duration::from_secs(2);
/// What the gateway keeps of a container that it makes for a user.
const OWN_RIGHTS: u64 = perm::READ | perm::WRITE | perm::DELETE_CONT | perm::GET_PROP | perm::GET_ACL;

/// The buckets of a pool.
pub struct Buckets {
    config: Arc<Config>,
    /// With the time of its last query.
    connection: Mutex<(Instant, Arc<Connection>)>,
    /// A slot's lock is held while its container is opened, checked, made or destroyed.
    slots: Mutex<HashMap<String, Arc<Slot>>>,
    swept: Mutex<HashMap<Uuid, Instant>>,
}

/// An open bucket, with the time of its last query.
type Slot = Mutex<Option<(Instant, Arc<Bucket>)>>;

struct Connection {
    pool: Arc<Pool>,
    security: Security,
}

impl Connection {
    /// Connects, only for reading if the gateway may not make containers.
    fn open(name: &str) -> daos_common::Result<Connection> {
        Connection::query(Arc::new(Pool::connect_as_permitted(name, None)?))
    }

    fn query(pool: Arc<Pool>) -> daos_common::Result<Connection> {
        let numbers = [po::ACL, po::OWNER, po::OWNER_GROUP];
        let mut props = PropList::query(&numbers);
        pool.as_ref().as_ref().query_props(&mut props)?;
        Ok(Connection { security: Security::of(&props, numbers)?, pool })
    }

    /// What the user could do with a connection of its own.
    fn access(&self, user: &User, mode: u64) -> Result<PoolAccess> {
        match acl::pool_access(&self.security.acl, &self.security.owner, &user.principal, mode) {
            Ok(access) => Ok(access),
            Err(error) => refuse!(AccessDenied, "{}", error.message()),
        }
    }
}

/// The configured properties of new buckets.
fn bucket_props(config: &Config) -> PropList {
    let mut props = PropList::new();
    config.container_properties.iter().for_each(|(number, value)| props.set_number(*number, *value));
    props
}

impl Buckets {
    /// Connects to the pool.
    ///
    /// # Errors
    /// `NONEXIST`, `NO_PERM`, `AGENT_COMM`.
    pub fn connect(config: Arc<Config>) -> daos_common::Result<Buckets> {
        let connection = Connection::open(&config.pool)?;
        // The buckets that exist are served all the same.
        if let Err(error) = Container::check_props(connection.pool.as_ref().as_ref(), &mut bucket_props(&config)) {
            tracing::error!(
                "container_properties: no bucket can be created: {}",
                daos_cli::printable(&error.to_string())
            );
        }
        let connection = Mutex::new((Instant::now(), Arc::new(connection)));
        Ok(Buckets { config, connection, slots: Mutex::default(), swept: Mutex::default() })
    }

    /// A bucket for a user who needs this right.
    ///
    /// # Errors
    /// NoSuchBucket, AccessDenied.
    pub fn session(&self, name: &str, user: Arc<User>, right: Right) -> Result<Session> {
        let connection = self.connection()?;
        connection.access(&user, flags::OPEN_RO)?;
        let slot = self.slot(name);
        // Under the lock, so that DeleteBucket knows of every writer.
        let mut slot = locked(&slot);
        Session::new(open_in(&mut slot, &connection, name)?, user, right)
    }

    /// Up to `limit` buckets that a user may read or write, of those that `wanted` names, in order and with their creation times.
    ///
    /// # Errors
    /// AccessDenied: by the pool's ACL.
    pub fn list(
        &self,
        user: &Arc<User>,
        wanted: impl Fn(&str) -> bool,
        limit: usize,
    ) -> Result<Vec<(String, SystemTime)>> {
        let connection = self.connection()?;
        connection.access(user, flags::OPEN_RO)?;
        let containers = connection.pool.as_ref().as_ref().list_containers()?;
        let mut names: Vec<String> = containers.into_iter().map(|(_, label)| label).collect();
        names.retain(|name| s3s::path::check_bucket_name(name) && wanted(name));
        names.sort_unstable();
        let describe = |name: String| {
            let session = self.session(&name, user.clone(), Right::Either);
            match session.and_then(|session| Ok(daos_dfs::ops::attr::root_inode(session.dfs())?)) {
                Ok(root) => Some((name, system_time(root.mtime))),
                Err(Error::Refused(_)) => None,
                // One container that is busy or damaged doesn't keep users from the others.
                Err(error) => {
                    tracing::warn!("container {name} is left out of the list: {}", s3s::S3Error::from(error));
                    None
                }
            }
        };
        Ok(names.into_iter().filter_map(describe).take(limit).collect())
    }

    /// Makes a POSIX container that belongs to the user, and that nobody else but the gateway has rights to.
    ///
    /// # Errors
    /// AccessDenied, InvalidBucketName, BucketAlreadyExists, BucketAlreadyOwnedByYou.
    pub fn create(&self, name: &str, user: &User) -> Result<()> {
        let connection = self.connection()?;
        if !connection.access(user, flags::OPEN_RW)?.create_cont {
            refuse!(AccessDenied, "The pool's ACL does not let {} create containers.", user.principal.name);
        }
        if let Err(error) = label::check_label(name) {
            refuse!(InvalidBucketName, "A bucket's name is a container's label: {}", error.message());
        }
        if name.contains(".-") || name.contains("-.") {
            refuse!(InvalidBucketName, "A bucket's name is a host name: no hyphen stands beside a dot.");
        }
        let mut props = bucket_props(&self.config);
        props.set_text(co::LABEL, name)?;
        props.set_bytes(co::ACL, &Acl::new(vec![Entry::allow(Principal::Owner, perm::CONT_ALL)])?.to_bytes());
        let (slot, pool) = (self.slot(name), connection.pool.as_ref().as_ref());
        let mut slot = locked(&slot);
        match cont::create(pool, props, &Attributes::default()) {
            Ok((uuid, cont)) => {
                *slot = None;
                hand_over(&cont, user).inspect_err(|_| _ = Container::destroy(pool, &uuid.to_string(), true))
            }
            Err(Errno(libc::EEXIST)) => match open_in(&mut slot, &connection, name) {
                Ok(bucket) if user.principal.is_owner(&bucket.security.owner) => refuse!(BucketAlreadyOwnedByYou),
                _ => refuse!(BucketAlreadyExists, "The pool has a container with this label."),
            },
            Err(errno) => Err(errno.into()),
        }
    }

    /// Destroys a container that holds nothing, and that no other client has open.
    ///
    /// # Errors
    /// NoSuchBucket, AccessDenied, BucketNotEmpty, OperationAborted.
    pub fn destroy(&self, name: &str, user: &User) -> Result<()> {
        let connection = self.connection()?;
        let access = connection.access(user, flags::OPEN_RW)?;
        let slot = self.slot(name);
        let mut slot = locked(&slot);
        let bucket = open_in(&mut slot, &connection, name)?;
        let Security { acl, owner } = &bucket.security;
        if !acl::may_delete_cont(access, flags::OPEN_RW, acl, owner, &user.principal) {
            refuse!(AccessDenied, "No ACL lets {} delete the container.", user.principal.name);
        }
        removal::check_empty(&bucket)?;
        // The slot's lock keeps new requests out; what the last ones and other clients have put is seen by a second look.
        let begun = Instant::now();
        while bucket.has_writers() && begun.elapsed() < DRAIN_LIMIT {
            std::thread::sleep(Duration::from_millis(5));
        }
        let info = bucket.dfs.cont.query(&mut PropList::new())?;
        if info.snapshots > 0 {
            refuse!(BucketNotEmpty, "The container has snapshots: destroy them first.");
        }
        if bucket.has_writers() || info.handles > 1 {
            refuse!(OperationAborted, "The container is in use by an upload, a mount or another gateway.");
        }
        removal::check_empty(&bucket)?;
        *slot = None;
        // A client that still reads a removed object keeps our handle open.
        let force = Arc::into_inner(bucket).is_none();
        Ok(Container::destroy(connection.pool.as_ref().as_ref(), &info.uuid.to_string(), force)?)
    }

    /// Closes the containers that aren't used.
    pub fn close_idle(&self) {
        let is_idle = |slot: &Arc<Slot>| {
            let unused =
                |(checked, bucket): &(Instant, _)| Arc::strong_count(bucket) == 1 && checked.elapsed() > IDLE_LIMIT;
            Arc::strong_count(slot) == 1 && locked(slot).as_ref().is_none_or(unused)
        };
        let idle: Vec<_> = locked(&self.slots).extract_if(|_, slot| is_idle(slot)).collect();
        // Closing waits for the pool service: not under the lock.
        drop(idle);
    }

    /// Removes abandoned uploads from the open buckets that weren't searched lately.
    pub fn sweep(&self) {
        locked(&self.swept).retain(|_, swept| swept.elapsed() < SWEEP_INTERVAL);
        let slots: Vec<_> = locked(&self.slots).iter().map(|(name, slot)| (name.clone(), slot.clone())).collect();
        for (name, slot) in slots {
            let Some((_, bucket)) = slot.try_lock().ok().and_then(|open| open.clone()) else { continue };
            if bucket.dfs.writable && !locked(&self.swept).contains_key(&bucket.dfs.cont_uuid) {
                locked(&self.swept).insert(bucket.dfs.cont_uuid, Instant::now());
                match uploads::remove_abandoned(&bucket, self.config.upload_lifetime) {
                    Ok(0) => {}
                    Ok(count) => tracing::info!("bucket {name}: {count} abandoned uploads are removed"),
                    Err(errno) => tracing::warn!("bucket {name}: {}", s3s::S3Error::from(Error::from(errno))),
                }
            }
        }
    }

    /// The connection, made anew if the old one was evicted or the pool's ACL has changed.
    fn connection(&self) -> Result<Arc<Connection>> {
        let mut last = locked(&self.connection);
        if last.0.elapsed() >= CHECKED_FOR {
            if !Connection::query(last.1.pool.clone()).is_ok_and(|now| now.security == last.1.security) {
                last.1 = Arc::new(Connection::open(&self.config.pool).map_err(|error| {
                    tracing::error!("pool {}: {error}", self.config.pool);
                    s3s::S3Error::with_message(S3ErrorCode::ServiceUnavailable, format!("The pool: {error}"))
                })?);
            }
            last.0 = Instant::now();
        }
        Ok(last.1.clone())
    }

    fn slot(&self, name: &str) -> Arc<Slot> {
        locked(&self.slots).entry(name.to_owned()).or_default().clone()
    }
}

/// The bucket of a slot. It is opened anew when its ACL has changed, so that the engines judge the gateway's own rights again.
fn open_in(slot: &mut Option<(Instant, Arc<Bucket>)>, connection: &Connection, name: &str) -> Result<Arc<Bucket>> {
    let (checked, bucket) = match slot.take() {
        Some((checked, bucket)) if checked.elapsed() < CHECKED_FOR => (checked, bucket),
        Some((_, bucket)) if bucket.is_current() => (Instant::now(), bucket),
        _ => (Instant::now(), Arc::new(Bucket::open(connection.pool.clone(), name)?)),
    };
    *slot = Some((checked, bucket.clone()));
    Ok(bucket)
}

/// Gives a container that the gateway has made to a user.
fn hand_over(cont: &Container, user: &User) -> Result<()> {
    let gateway = Principal::User(cont.as_ref().access()?.owner);
    cont.as_ref().update_acl(&Acl::new(vec![Entry::allow(gateway, OWN_RIGHTS)])?)?;
    let group = user.principal.groups.first().map(|group| (group.as_str(), user.ids.gid));
    Ok(cont::set_owner(cont.as_ref(), Some((&user.principal.name, user.ids.uid)), group)?)
}
