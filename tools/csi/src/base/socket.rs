//! gRPC on Unix sockets.

use super::authority;
use daos_common::{Der, Error, Result};
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint, Server};

/// A socket that only its owner may call.
pub struct Socket {
    listener: UnixListener,
    file: SocketFile,
}

/// Removed when this drops, unless another has taken its place.
struct SocketFile {
    path: PathBuf,
    inode: u64,
}

impl Socket {
    /// Listens, in the place of a socket that a dead process has left.
    ///
    /// # Errors
    /// `BUSY`: somebody listens there; `EXIST`: another kind of file is there; what the system gives.
    pub async fn bind(path: &Path) -> Result<Socket> {
        let failed = |error| Error::from(error).at(format!("listening on {}", path.display()));
        match std::fs::symlink_metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(failed(error)),
            Ok(found) if !found.file_type().is_socket() => {
                return Err(Der::EXIST.err(format!("{} is not a socket: name another path", path.display())));
            }
            Ok(_) if UnixStream::connect(path).await.is_ok() => {
                return Err(Der::BUSY.err(format!("a process listens on {} already: stop it first", path.display())));
            }
            Ok(_) => std::fs::remove_file(path).map_err(failed)?,
        }
        let listener = UnixListener::bind(path).map_err(failed)?;
        std::fs::set_permissions(path, Permissions::from_mode(0o600)).map_err(failed)?;
        let inode = std::fs::metadata(path).map_err(failed)?.ino();
        Ok(Socket { listener, file: SocketFile { path: path.to_owned(), inode } })
    }

    /// Serves until SIGTERM or SIGINT. Calls that are under way then are cut off; their callers repeat them.
    ///
    /// # Errors
    /// What the system gives.
    pub async fn serve(self, routes: Routes) -> Result<()> {
        let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        tracing::info!(socket = %self.file.path.display(), "ready");
        let connections = UnixListenerStream::new(self.listener).map(|accepted| accepted.map(authority::filter));
        let serving = Server::builder().add_routes(routes).serve_with_incoming(connections);
        tokio::select! {
            served = serving => served.map_err(|error| Der::MISC.err(format!("serving on {}: {error}", self.file.path.display()))),
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
        }
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if std::fs::symlink_metadata(&self.path).is_ok_and(|found| found.ino() == self.inode) {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// A channel to a socket. It connects at the first call, and again after the server's restart.
///
/// # Errors
/// `INVAL`: the path isn't UTF-8.
pub fn channel(path: &Path) -> Result<Channel> {
    let invalid = || Der::INVAL.err(format!("{path:?} is not the path of a socket"));
    let address = format!("unix://{}", path.to_str().ok_or_else(invalid)?);
    Ok(Endpoint::from_shared(address).map_err(|_| invalid())?.connect_lazy())
}
