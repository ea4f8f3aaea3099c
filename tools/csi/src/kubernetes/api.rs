//! A client of Kubernetes' API server, with the pod's service account: JSON over HTTPS, one connection for each request.

use bytes::Bytes;
use daos_common::{Der, Error};
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const AUTHORITY_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
/// Read for each request: the kubelet renews it.
const TOKEN_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
const TIMEOUT: Duration = Duration::from_secs(60);
/// After this the server ends a watch. One that lasts [`TIMEOUT`] longer has lost its connection.
const WATCH_TIME: Duration = Duration::from_secs(300);

/// What fails here is told and tried again, whatever it was.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The client.
pub struct Api {
    host: String,
    port: u16,
    tls: TlsConnector,
}

/// A change, as a watch tells it.
#[derive(Deserialize)]
pub struct WatchEvent {
    /// ADDED, MODIFIED, DELETED, BOOKMARK or ERROR.
    pub r#type: String,
    /// The object as it is now.
    pub object: Value,
}

struct Body<'a> {
    content_type: &'static str,
    json: &'a Value,
}

impl Api {
    /// The client for the cluster that this pod is in.
    ///
    /// # Errors
    /// `NONEXIST`: this is no pod, or it has no service account; `BAD_CERT`.
    pub fn of_pod() -> daos_common::Result<Api> {
        let variable = |name| std::env::var(name).ok();
        let port = variable("KUBERNETES_SERVICE_PORT").and_then(|port| port.parse().ok());
        let (Some(host), Some(port)) = (variable("KUBERNETES_SERVICE_HOST"), port) else {
            return Err(
                Der::NONEXIST.err("--watch-claims works in a pod: KUBERNETES_SERVICE_HOST and _PORT aren't set")
            );
        };
        let pem = std::fs::read(AUTHORITY_FILE)
            .map_err(|error| Error::from(error).at(format!("the pod needs its service account: {AUTHORITY_FILE}")))?;
        let mut roots = rustls::RootCertStore::empty();
        if roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten()).0 == 0 {
            return Err(Der::BAD_CERT.err(format!("{AUTHORITY_FILE} has no certificate")));
        }
        #[allow(deprecated)] // It lacks post-quantum key exchange; the providers that have it need a C library.
        let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| Der::MISC.err(error.to_string()))?;
        Ok(Api { host, port, tls: Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into() })
    }

    /// An object or a list; `None` if it isn't there.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let found = self.request(Method::GET, path, None).await?;
        Ok(found.map(|json| serde_json::from_slice(&json)).transpose()?)
    }

    /// Adds an object to a collection.
    pub async fn create(&self, path: &str, json: &Value) -> Result<()> {
        let made = self.request(Method::POST, path, Some(Body { content_type: "application/json", json })).await?;
        made.map(drop).ok_or_else(|| format!("the API server has no {path}").into())
    }

    /// Changes an object by a JSON merge patch, if it is there. A `uid` or `resourceVersion` in the patch must be the object's.
    pub async fn patch(&self, path: &str, json: &Value) -> Result<()> {
        let body = Body { content_type: "application/merge-patch+json", json };
        self.request(Method::PATCH, path, Some(body)).await.map(drop)
    }

    /// Creates or replaces an object.
    pub async fn apply(&self, path: &str, json: &Value) -> Result<()> {
        let body = Body { content_type: "application/apply-patch+yaml", json };
        self.request(Method::PATCH, &format!("{path}?fieldManager=daos_csi&force=true"), Some(body)).await.map(drop)
    }

    /// Deletes an object, if it is there.
    pub async fn delete(&self, path: &str, uid: &str) -> Result<()> {
        let json = &serde_json::json!({ "preconditions": { "uid": uid } });
        self.request(Method::DELETE, path, Some(Body { content_type: "application/json", json })).await.map(drop)
    }

    /// Hands on the changes of a collection since a resource version, until the server ends the watch.
    pub async fn watch(&self, path: &str, since: &str, mut each: impl FnMut(WatchEvent) -> Result<()>) -> Result<()> {
        let (since, seconds) = (urlencoding::encode(since), WATCH_TIME.as_secs());
        let path = format!("{path}?watch=1&allowWatchBookmarks=true&timeoutSeconds={seconds}&resourceVersion={since}");
        let watching = async {
            let mut body = self.send(Method::GET, &path, None).await?.ok_or("there is no such collection")?;
            let mut pending = Vec::new();
            while let Some(frame) = body.frame().await {
                pending.extend_from_slice(&frame?.into_data().unwrap_or_default());
                let whole = pending.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
                for event in serde_json::Deserializer::from_slice(&pending[..whole]).into_iter() {
                    each(event?)?;
                }
                pending.drain(..whole);
            }
            Ok(())
        };
        self.within(WATCH_TIME + TIMEOUT, &path, watching).await
    }

    async fn request(&self, method: Method, path: &str, body: Option<Body<'_>>) -> Result<Option<Bytes>> {
        let asking = async {
            let Some(body) = self.send(method, path, body).await? else { return Ok(None) };
            Ok(Some(body.collect().await?.to_bytes()))
        };
        self.within(TIMEOUT, path, asking).await
    }

    async fn within<T>(&self, timeout: Duration, path: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let done = tokio::time::timeout(timeout, work).await.unwrap_or_else(|_| Err("no answer".into()));
        done.map_err(|error| format!("API server {}, {path}: {error}", self.host).into())
    }

    /// The body of a good response; `None` for 404.
    async fn send(&self, method: Method, path: &str, body: Option<Body<'_>>) -> Result<Option<Incoming>> {
        let token = tokio::fs::read_to_string(TOKEN_FILE).await.map_err(|error| format!("{TOKEN_FILE}: {error}"))?;
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        let mut request = Request::builder().method(method).uri(path);
        request = request.header(header::HOST, format!("{host}:{}", self.port)).header(header::USER_AGENT, "daos_csi");
        request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        let request = match body {
            Some(body) => request.header(header::CONTENT_TYPE, body.content_type).body(body.json.to_string().into()),
            None => request.body(Full::default()),
        };
        let response = self.exchange(request?).await?;
        match response.status() {
            StatusCode::NOT_FOUND => Ok(None),
            status if status.is_success() => Ok(Some(response.into_body())),
            status => {
                let said = response.into_body().collect().await?.to_bytes();
                let said: Value = serde_json::from_slice(&said).unwrap_or_default();
                Err(format!("{status}: {}", said["message"].as_str().unwrap_or_default()).into())
            }
        }
    }

    async fn exchange(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        let stream = self.tls.connect(ServerName::try_from(self.host.clone())?, stream).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // It ends with the response, and its errors are the response's.
        tokio::spawn(connection);
        Ok(sender.send_request(request).await?)
    }
}
