//! The guard before all services: lets a call through if the caller's certificate allows it, and writes down what was
//! done to the system: who, from where, what, on what, and how it ended. Requests' other contents never get there.

use super::rights;
use super::rights::Weight;
use crate::base::reason;
use daos_common::error::shortened;
use daos_proto::connections::Connection;
use daos_proto::control::status::error_of;
use daos_proto::control::{COMPONENT_KEY, Component, component_of};
use daos_proto::ctl::{RanksReq, RanksResp};
use daos_proto::mgmt::{ContSetOwnerReq, PoolCreateReq, SystemStopReq, pool_property};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use prost::Message;
use std::convert::Infallible;
use std::fmt;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};
use tower::{Layer, Service};

/// Bytes before a message in a gRPC body: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

/// The guard; as a layer it stands before a service.
#[derive(Clone, Debug)]
pub struct Guard<S = ()> {
    /// Whether callers show certificates. Without, all may call everything, and only say who they are.
    has_certificates: bool,
    /// Largest request, in bytes.
    request_bytes_max: usize,
    inner: S,
}

impl Guard {
    /// For a server with or without certificates; longer requests are refused.
    pub fn new(has_certificates: bool, request_bytes_max: usize) -> Guard {
        Guard { has_certificates, request_bytes_max, inner: () }
    }
}

impl<S> Layer<S> for Guard {
    type Service = Guard<S>;

    fn layer(&self, inner: S) -> Guard<S> {
        Guard { has_certificates: self.has_certificates, request_bytes_max: self.request_bytes_max, inner }
    }
}

impl<S> Service<Request<Body>> for Guard<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // The one that is ready goes with the call.
        let next = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, next);
        let who = Who::of(&request);
        let method = request.uri().path().to_string();
        let (allowed, weight) = rights::of(&method);
        if self.has_certificates && !who.component.is_some_and(|component| allowed.contains(&component)) {
            tracing::warn!("{who} may not call {method:?}: refused");
            let names: Vec<&str> = allowed.iter().map(|component| component.name()).collect();
            let names = if names.is_empty() { "nobody".to_string() } else { names.join(" or ") };
            let refusal = Status::permission_denied(format!(
                "{} may not call {method}: {names} may, by the CommonName of the certificate",
                who.name
            ));
            return Box::pin(std::future::ready(Ok(refusal.into_http())));
        }
        let limit = self.request_bytes_max;
        let connection = request.extensions().get::<Arc<Connection<IpAddr>>>().cloned();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = match Limited::new(body, limit).collect().await {
                Ok(body) => body.to_bytes(),
                Err(error) => return Ok(Status::resource_exhausted(format!("request: {error}")).into_http()),
            };
            // It counts from here on: before, it may be one that never arrives.
            let _call = connection.as_ref().map(Connection::call);
            let request = Request::from_parts(head, Body::new(Full::new(body.clone())));
            if weight == Weight::Routine {
                return reason::kept(inner.call(request)).await;
            }
            let subject = subject(&method, body.get(PREFIX_BYTES..).unwrap_or_default());
            let mut line = Line { what: format!("{who} called {method}{subject}"), outcome: String::new() };
            let (response, outcome) = outcome(&method, reason::kept(inner.call(request)).await?).await;
            line.outcome = outcome;
            Ok(response)
        })
    }
}

/// The line of a call, written when it ends, also if that is because the caller goes away.
struct Line {
    what: String,
    outcome: String,
}

impl Drop for Line {
    fn drop(&mut self) {
        match self.outcome.as_str() {
            "" => tracing::info!("{}: begun; the caller left before the answer", self.what),
            outcome => tracing::info!("{}: {outcome}", self.what),
        }
    }
}

/// Who calls.
struct Who {
    /// By its certificate.
    component: Option<Component>,
    /// The component; what it only says of itself without a certificate.
    name: String,
    address: Option<SocketAddr>,
}

impl Who {
    fn of(request: &Request<Body>) -> Who {
        if let Some(connection) = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>() {
            let certificates = connection.peer_certs().unwrap_or_default();
            let component = certificates.first().and_then(component_of);
            let name = component.map_or("nobody", Component::name).to_string();
            return Who { component, name, address: connection.get_ref().remote_addr() };
        }
        let said = request.headers().get(COMPONENT_KEY).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let component = Component::from_name(said).map_or("somebody", Component::name);
        let address = request.extensions().get::<TcpConnectInfo>().and_then(TcpConnectInfo::remote_addr);
        Who { component: None, name: format!("{component} (without certificate)"), address }
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(f, "{} at {address}", self.name),
            None => write!(f, "{} at an unknown address", self.name),
        }
    }
}

/// What stands at the same number in all requests for one pool, and in some for ranks.
#[derive(Clone, PartialEq, Message)]
struct OnOne {
    #[prost(string, tag = "2")]
    id: String,
}

/// What a request is about: a pool, ranks; nothing for the others. Texts are quoted, since callers choose them.
fn subject(method: &str, message: &[u8]) -> String {
    let name = method.rsplit('/').next().unwrap_or_default();
    let on = |kind: &str, id: String| match id.is_empty() {
        true => String::new(),
        false => format!(" on {kind} {:?}", shortened(&id)),
    };
    match name {
        "PoolCreate" => {
            let properties = PoolCreateReq::decode(message).unwrap_or_default().properties;
            let label = properties.into_iter().find_map(|property| match (property.number, property.value) {
                (1, Some(pool_property::Value::Strval(label))) => Some(label),
                _ => None,
            });
            on("pool", label.unwrap_or_default())
        }
        "ContSetOwner" => on("pool", ContSetOwnerReq::decode(message).unwrap_or_default().pool_id),
        "SystemStop" => on("ranks", SystemStopReq::decode(message).unwrap_or_default().ranks),
        "SystemStart" | "SystemExclude" | "SystemDrain" => on("ranks", OnOne::decode(message).unwrap_or_default().id),
        "StopRanks" | "StartRanks" | "PrepShutdownRanks" | "ResetFormatRanks" => {
            on("ranks", RanksReq::decode(message).unwrap_or_default().ranks)
        }
        _ if name.starts_with("Pool") => on("pool", OnOne::decode(message).unwrap_or_default().id),
        _ => String::new(),
    }
}

/// How a call ended, by its gRPC status or what the answer says; and the response, as it was.
async fn outcome(method: &str, response: Response<Body>) -> (Response<Body>, String) {
    let status = Status::from_header_map(response.headers());
    if let Some(status) = status.filter(|status| status.code() != tonic::Code::Ok) {
        return (response, format!("failed: {}", error_of(&status)));
    }
    let (head, body) = response.into_parts();
    let body = match body.collect().await {
        Ok(body) => body,
        Err(status) => return (status.clone().into_http(), format!("failed: {}", error_of(&status))),
    };
    let trailers = body.trailers().cloned();
    let message = body.to_bytes();
    let outcome = match failure(method, message.get(PREFIX_BYTES..).unwrap_or_default()) {
        None => "done".to_string(),
        Some(failure) => format!("failed: {failure}"),
    };
    let body = Full::new(message).with_trailers(std::future::ready(trailers.map(Ok)));
    (Response::from_parts(head, Body::new(body)), outcome)
}

/// Which ranks an answer says have failed, though the call as such went well.
fn failure(method: &str, message: &[u8]) -> Option<String> {
    let name = method.rsplit('/').next().unwrap_or_default();
    if !name.ends_with("Ranks") && !matches!(name, "SystemStop" | "SystemStart" | "SystemExclude") {
        return None;
    }
    let results = RanksResp::decode(message).ok()?.results;
    let failed: Vec<_> = results.iter().filter(|result| result.errored).map(|it| it.rank.to_string()).collect();
    (!failed.is_empty()).then(|| format!("ranks {}", failed.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_proto::mgmt::{PoolDestroyReq, SystemDrainResp, SystemStartReq, SystemStopResp};
    use daos_proto::shared::RankResult;

    /// Aim: the line says which pool or ranks, quoted, and what failed though an answer came.
    #[test]
    fn subjects_and_outcomes() {
        let pool = PoolDestroyReq { id: "tank\nroot".into(), force: true, ..Default::default() }.encode_to_vec();
        assert_eq!(subject("/mgmt.MgmtSvc/PoolDestroy", &pool), " on pool \"tank\\nroot\"");
        let ranks = SystemStartReq { ranks: "0-2".into(), ..Default::default() }.encode_to_vec();
        assert_eq!(subject("/mgmt.MgmtSvc/SystemStart", &ranks), " on ranks \"0-2\"");
        assert_eq!(subject("/mgmt.MgmtSvc/PoolDestroy", b"\xff\xff"), "");

        let result = |rank, errored| RankResult { rank, errored, ..Default::default() };
        let stopped = SystemStopResp { results: vec![result(0, false), result(1, true)], ..Default::default() };
        assert_eq!(failure("/mgmt.MgmtSvc/SystemStop", &stopped.encode_to_vec()).as_deref(), Some("ranks 1"));
        let drained = SystemDrainResp { reint: true, ..Default::default() }.encode_to_vec();
        assert_eq!(failure("/mgmt.MgmtSvc/SystemDrain", &drained), None);
    }
}
