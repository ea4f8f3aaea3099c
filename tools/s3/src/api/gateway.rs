//! What all requests share.

use super::call::Call;
use crate::base::config::Config;
use crate::base::error::{Result, blocking, refuse};
use crate::base::keys::Keys;
use crate::base::metrics::Metrics;
use crate::base::users::{User, Users};
use crate::base::watched::Watched;
use crate::store::bucket::{Right, Session};
use crate::store::pool::Buckets;
use daos_common::Der;
use daos_dfs_objects::Windows;
use http::Extensions;
use s3s::S3Result;
use std::sync::Arc;
use std::time::Instant;
use uuid::Uuid;

/// The state of a gateway. None of it outlasts the process, so any number can serve one pool.
pub struct Gateway {
    /// As it was at the start.
    pub config: Arc<Config>,
    /// The access keys.
    pub keys: Watched<Keys>,
    /// The pool.
    pub buckets: Buckets,
    /// Sorted names of large directories.
    pub windows: Windows,
    /// Tells this process, and its start, in continuation tokens.
    pub instance: (Uuid, Instant),
    /// Of requests.
    pub metrics: Arc<Metrics>,
    users: Users,
}

impl Gateway {
    /// Connects to the pool.
    ///
    /// # Errors
    /// As [`Buckets::connect`].
    pub fn new(config: Arc<Config>, keys: Watched<Keys>) -> daos_common::Result<Gateway> {
        let buckets = Buckets::connect(config.clone()).map_err(|error| error.at(format!("pool {}", config.pool)))?;
        let instance = (Uuid::new_v4(), Instant::now());
        Ok(Gateway {
            config,
            keys,
            buckets,
            windows: Windows::default(),
            instance,
            metrics: Arc::default(),
            users: Users::default(),
        })
    }

    /// Does work for the user who has signed a request, on a thread that may wait.
    ///
    /// # Errors
    /// AccessDenied: the key's user doesn't exist; what `work` says.
    pub async fn for_user<T: Send + 'static>(
        self: &Arc<Self>,
        extensions: &Extensions,
        work: impl FnOnce(&Gateway, Arc<User>) -> Result<T> + Send + 'static,
    ) -> S3Result<T> {
        let (gateway, name) = (self.clone(), Call::of(extensions)?.signer.user.clone());
        blocking(move || match gateway.users.get(&name) {
            Ok(user) => work(&gateway, user),
            Err(error) if error.code() == Der::NONEXIST => refuse!(AccessDenied, "{}", error.message()),
            Err(error) => Err(error.into()),
        })
        .await
    }

    /// As [`Gateway::for_user`], in a bucket whose ACL gives the user a right.
    ///
    /// # Errors
    /// NoSuchBucket, AccessDenied; what `work` says.
    pub async fn in_bucket<T: Send + 'static>(
        self: &Arc<Self>,
        extensions: &Extensions,
        (bucket, right): (&str, Right),
        work: impl FnOnce(&Session) -> Result<T> + Send + 'static,
    ) -> S3Result<T> {
        let bucket = bucket.to_owned();
        self.for_user(extensions, move |gateway, user| work(&gateway.buckets.session(&bucket, user, right)?)).await
    }
}
