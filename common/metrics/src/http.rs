//! A small web server for reading only; with it the endpoint that Prometheus scrapes, `http://HOST:PORT/metrics`.

use daos_common::{Der, Error, Result};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// How long a client may take with one request and its answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pages load nothing from elsewhere.
const POLICY: &str = "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'";
/// The text format of metrics and its version.
pub const FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The listener of the port that the configuration has under `key`; `None` for 0.
///
/// # Errors
/// `BUSY`: the port is taken; else what the system says.
pub async fn bind(key: &str, address: IpAddr, port: u16) -> Result<Option<TcpListener>> {
    if port == 0 {
        return Ok(None);
    }
    let bound = TcpListener::bind((address, port)).await;
    bound.map(Some).map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => Der::BUSY.err(format!("{key} {port} is taken; set another")),
        _ => Error::from(error).at(format!("{key} {port}")),
    })
}

/// A page of HTML.
pub const HTML: &str = "text/html; charset=utf-8";
/// JSON.
pub const JSON: &str = "application/json";

/// What is at a path.
#[derive(Debug)]
pub struct Answer {
    status: StatusCode,
    kind: &'static str,
    body: Bytes,
}

impl Answer {
    /// A text of this content type.
    pub fn new(kind: &'static str, text: impl Into<String>) -> Answer {
        Answer { status: StatusCode::OK, kind, body: Bytes::from(text.into()) }
    }

    /// Status 503, and why.
    pub fn unavailable(reason: String) -> Answer {
        Answer { status: StatusCode::SERVICE_UNAVAILABLE, ..Answer::new("text/plain", reason) }
    }
}

/// Serves metrics: what `text` says at each request, for as long as it is polled.
pub async fn serve_metrics(listener: TcpListener, text: impl Fn() -> String + Send + Sync + 'static) {
    let text = Arc::new(text);
    let answer = move |path: String| {
        let text = Arc::clone(&text);
        async move { (path == "/metrics").then(|| Answer::new(FORMAT, text())) }
    };
    serve(listener, answer).await;
}

/// Answers with what `answer` has at a path, for as long as it is polled.
pub async fn serve<F, Fut>(listener: TcpListener, answer: F)
where
    F: Fn(String) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Option<Answer>> + Send,
{
    let answer = Arc::new(answer);
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => TokioIo::new(stream),
            Err(error) => {
                tracing::warn!("{error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let answer = Arc::clone(&answer);
        let respond = hyper::service::service_fn(move |request: Request<Incoming>| {
            let answer = Arc::clone(&answer);
            async move {
                let found = match *request.method() {
                    Method::GET => answer(request.uri().path().to_owned()).await,
                    _ => None,
                };
                Ok::<_, Infallible>(response(found))
            }
        });
        let connection = hyper::server::conn::http1::Builder::new().keep_alive(false).serve_connection(stream, respond);
        tokio::spawn(async move {
            if let Ok(Err(error)) = tokio::time::timeout(PATIENCE, connection).await {
                tracing::debug!("a client of a page: {error}");
            }
        });
    }
}

fn response(found: Option<Answer>) -> Response<Full<Bytes>> {
    let (status, answer) = match found {
        Some(answer) => (answer.status, answer),
        None => (StatusCode::NOT_FOUND, Answer::new("text/plain", "There is nothing here\n")),
    };
    let mut response = Response::new(Full::new(answer.body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(answer.kind));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}
