//! One connection: its requests, one after the other.
//!
//! It ends after a minute in which no request is worked on and no part of an answer is taken.

use super::body::{Guarded, Outcome};
use crate::api::guard;
use crate::api::service::Signer;
use crate::base::locked;
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use s3s::service::S3Service;
use s3s::{S3Error, S3Result, s3_error};
use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

/// How long what a client still sends is thrown away after the last answer. Closing at once would reset the connection, and the
/// client would never read why its upload was refused.
const LINGER_LIMIT: Duration = Duration::from_secs(30);

type Entry = Arc<daos_proto::connections::Connection<IpAddr>>;

/// A connection that was accepted.
pub struct Connection {
    /// What answers.
    pub service: S3Service,
    /// Its place among the listener's.
    pub entry: Entry,
    /// The client.
    pub peer: IpAddr,
    /// Each request is logged.
    pub logs_requests: bool,
    /// Becomes true when the gateway stops.
    pub stopping: watch::Receiver<bool>,
}

impl Connection {
    /// Serves it to its end. Failures are the client's to see.
    pub async fn serve(self, mut socket: TcpStream, tls: Option<TlsAcceptor>) {
        let _ = socket.set_nodelay(true);
        let serve = async {
            match tls {
                Some(tls) => match tls.accept(&mut socket).await {
                    Ok(stream) => self.speak(Box::new(stream)).await,
                    Err(error) => tracing::debug!("{}: TLS: {error}", self.peer),
                },
                None => self.speak(Box::new(&mut socket)).await,
            }
            // After a failure hyper leaves it open, and the client would wait for the rest of its answer.
            let _ = socket.shutdown().await;
            let mut stopping = self.stopping.clone();
            tokio::select! {
                _ = async { tokio::io::copy(&mut socket, &mut tokio::io::sink()).await } => {}
                _ = tokio::time::timeout(LINGER_LIMIT, stopping.wait_for(|stops| *stops)) => {}
            }
        };
        tokio::select! {
            () = serve => {}
            () = self.entry.over() => {}
        }
    }

    async fn speak(&self, stream: Box<dyn Duplex + '_>) {
        let service = hyper::service::service_fn(|request| self.answer(request));
        let mut connection = pin!(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        let mut stopping = self.stopping.clone();
        tokio::select! {
            _ = &mut connection => return,
            _ = stopping.wait_for(|stops| *stops) => connection.as_mut().graceful_shutdown(),
        }
        let _ = connection.await;
    }

    async fn answer(&self, mut request: Request<Incoming>) -> Result<Response<Answer>, Infallible> {
        let (_call, begun) = (self.entry.call(), Instant::now());
        let (signer, outcome) = (Signer::default(), Arc::new(Outcome::default()));
        request.extensions_mut().insert(signer.clone());
        // The query isn't logged: that of a presigned URL is a credential.
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let mut response = self.call(request, &outcome).await.or_else(S3Error::to_http_response).unwrap_or_else(|_| {
            let mut response = Response::new(s3s::Body::empty());
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response
        });
        if method == Method::HEAD && response.headers().contains_key(header::CONTENT_RANGE) {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        if !outcome.has_ended.load(Ordering::Relaxed) {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        if self.logs_requests {
            let (user, status) = (signer.0.get().map_or("-", String::as_str), response.status().as_u16());
            tracing::info!("{} {user} {method} {} {status} {:.1?}", self.peer, path.escape_debug(), begun.elapsed());
        }
        Ok(response.map(|body| Answer { body, entry: self.entry.clone() }))
    }

    async fn call(&self, request: Request<Incoming>, outcome: &Arc<Outcome>) -> S3Result<s3s::HttpResponse> {
        let request = Guarded::wrap(request, outcome.clone())?;
        guard::check_scheme(request.method(), request.uri(), request.headers())?;
        let response = self.service.call(request).await;
        match locked(&outcome.fault).take() {
            Some(fault) => Err(fault),
            None => response.map_err(|error| s3_error!(InternalError, "{error:?}")),
        }
    }
}

/// A socket, with or without TLS.
trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Duplex for T {}

/// The body of a response, which keeps its connection for as long as the client takes it.
struct Answer {
    body: s3s::Body,
    entry: Entry,
}

impl Body for Answer {
    type Data = Bytes;
    type Error = s3s::StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let _call = self.entry.call();
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        Body::size_hint(&self.body)
    }
}
