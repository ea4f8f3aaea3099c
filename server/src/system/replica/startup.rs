//! Gets a replica's files ready, at its start and after a failure.
//!
//! | the files are | the replica |
//! |---|---|
//! | sound | goes on under its number: it has all that it ever acknowledged |
//! | missing | starts empty under a new number, or founds the database |
//! | damaged or unreadable | waits until the others have a leader, sets the files aside, and starts empty under a new number |
//!
//! A new number has no vote until a leader has filled the replica and a quorum has made it a voter. So a replica that has forgotten
//! entries or votes never helps to elect anybody.

use super::Place;
use super::disk::Disk;
use super::files::{Content, Database, Files};
use super::log::Store;
use super::network::{HELLO, Network, Presence};
use crate::system::state::State;
use daos_common::{Der, Result};
use futures_util::future::join_all;

/// What a host knows of its system, apart from the database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum History {
    /// Nothing: the system may be new.
    None,
    /// It has been a member, so a database exists, perhaps on hosts that are no longer configured.
    Member,
    /// The replica has run, and failed.
    Failed,
    /// The database was recovered without it, and is this now.
    Overtaken(Database),
}

pub(super) struct Startup<'a> {
    pub(super) place: &'a Place,
    pub(super) disk: &'a Disk,
    pub(super) network: Network,
}

impl Startup<'_> {
    /// # Errors
    /// Why the replica can't run yet.
    pub(super) async fn open(&self, history: History) -> Result<(Store, Content)> {
        let content = match history {
            History::Overtaken(newer) => self.with_files(move |files, _| files.clear(Some(newer))).await?,
            _ => self.load(history).await?,
        };
        self.with_files(move |files, _| {
            if history == History::Failed {
                // After a failed flush, the page cache may have what the disk hasn't. This also shows that there is space.
                content.image.iter().try_for_each(|image| files.write_snapshot(image))?;
                files.write_log(&content.start, content.entries.values())?;
            }
            Ok((Store::open(files, &content)?, content))
        })
        .await
    }

    async fn load(&self, history: History) -> Result<Content> {
        match self.with_files(|files, place| files.load(&place.address)).await {
            Ok(Some(content)) => Ok(content),
            Ok(None) => self.begin(history).await,
            Err(error) if matches!(error.code(), Der::DF_INVAL | Der::IO) => {
                if !self.others().await.iter().any(|other| other.database.is_some() && other.is_led()) {
                    return Err(error);
                }
                tracing::error!("{error}. It is refilled now");
                self.with_files(|files, _| files.set_aside().and_then(|()| files.clear(None))).await
            }
            Err(error) => Err(error),
        }
    }

    /// Without files: the first of the replicas founds the database, unless another one has it, or this host was in a system.
    async fn begin(&self, history: History) -> Result<Content> {
        let is_first = self.place.replicas.first() == Some(&self.place.address);
        let present = if is_first { self.others().await } else { Vec::new() };
        if !is_first || present.iter().any(|other| other.database.is_some()) {
            return self.with_files(|files, _| files.clear(None)).await;
        }
        if history != History::None {
            return Err(Der::NONEXIST.err(format!(
                "the system database in {} is missing: start the other replicas; keep most of the former ones in mgmt_svc_replicas; \
                 or see `daos_server ms restore`",
                self.place.dir.display()
            )));
        }
        let database = Database { id: uuid::Uuid::new_v4(), recoveries: 0 };
        self.with_files(move |files, place| files.found(&place.address, database, State::new(&place.system), None))
            .await
    }

    /// The other replicas that answer.
    async fn others(&self) -> Vec<Presence> {
        join_all(self.place.others().map(|address| self.network.hello(address, HELLO)))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    async fn with_files<T: Send + 'static>(
        &self,
        job: impl FnOnce(Files, Place) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let place = self.place.clone();
        self.disk.run(move || job(Files::new(&place.dir)?, place)).await
    }
}
