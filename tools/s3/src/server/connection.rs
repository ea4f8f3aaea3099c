//! One connection: its requests, one after the other.
//!
//! It ends after a minute in which no request is worked on and no part of an answer is taken.

use super::body::{Guarded, Outcome};
use crate::api::call::Call;
use crate::api::gateway::Gateway;
use crate::api::guard;
use crate::auth;
use crate::base::locked;
use crate::base::metrics::Metrics;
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
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant, SystemTime};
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
    /// Keys, configuration and metrics.
    pub gateway: Arc<Gateway>,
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

    async fn answer(&self, request: Request<Incoming>) -> Result<Response<Answer>, Infallible> {
        let metrics = &self.gateway.metrics;
        let (_busy, _active, begun) = (self.entry.call(), metrics.begin(), Instant::now());
        let outcome = Arc::new(Outcome { has_ended: request.body().is_end_stream().into(), ..Outcome::default() });
        // hyper sends no `100 Continue` for an empty body. botocore would take this answer for that of its next upload on the connection.
        let misses_continue = request.body().is_end_stream() && request.headers().contains_key(header::EXPECT);
        // The query isn't logged: that of a presigned URL is a credential.
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let (call, response) = match self.admit(request, &outcome) {
            Ok((call, request)) => (Some(call), self.call(request, &outcome).await),
            Err(error) => (None, Err(error)),
        };
        let mut response = response.or_else(S3Error::to_http_response).unwrap_or_else(|_| {
            let mut response = Response::new(s3s::Body::empty());
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response
        });
        if method == Method::HEAD && response.headers().contains_key(header::CONTENT_RANGE) {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        if misses_continue || !outcome.has_ended.load(Ordering::Relaxed) {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        let (operation, status) = (call.as_ref().and_then(|call| call.operation.get()), response.status().as_u16());
        metrics.record(operation.map_or("unknown", String::as_str), status, begun.elapsed());
        if self.gateway.config.log_requests {
            let user = call.as_ref().map_or("-", |call| &call.signer.user);
            tracing::info!("{} {user} {method} {} {status} {:.1?}", self.peer, path.escape_debug(), begun.elapsed());
        }
        Ok(response.map(|body| Answer { body, entry: self.entry.clone(), metrics: metrics.clone() }))
    }

    /// Authenticates a request, and prepares it for s3s.
    fn admit(&self, request: Request<Incoming>, outcome: &Arc<Outcome>) -> S3Result<(Arc<Call>, s3s::HttpRequest)> {
        let ((mut head, body), Gateway { keys, config, metrics, .. }) = (request.into_parts(), &*self.gateway);
        guard::check_no_form(&head.method, &head.uri, &head.headers)?;
        let (signer, payload) =
            auth::authenticate(&mut head, &keys.get(), config.domain.as_deref(), SystemTime::now())?;
        let call = Call::begin(&mut head, signer)?;
        Ok((call, Guarded::wrap(Request::from_parts(head, body), payload, outcome.clone(), metrics.clone())?))
    }

    async fn call(&self, request: s3s::HttpRequest, outcome: &Outcome) -> S3Result<s3s::HttpResponse> {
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
    metrics: Arc<Metrics>,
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
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match frame.as_ref().map(|frame| frame.as_ref().map(Frame::data_ref)) {
            Some(Ok(Some(data))) => _ = self.metrics.sent_bytes.fetch_add(data.len() as u64, Ordering::Relaxed),
            Some(Err(_)) => _ = self.metrics.truncated_responses.fetch_add(1, Ordering::Relaxed),
            _ => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        Body::size_hint(&self.body)
    }
}
