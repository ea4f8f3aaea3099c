//! The body of a request on its way to s3s: it may not stall, it is decoded and verified, and the sums of a list of keys are checked.

use crate::api::call::Call;
use crate::api::checksums::{Claims, Hasher};
use crate::auth::payload::Payload;
use crate::base::locked;
use crate::base::metrics::Metrics;
use crate::base::request::parameter;
use bytes::Bytes;
use daos_proto::connections::IDLE_LIMIT;
use http::Request;
use hyper::body::{Body, Frame, Incoming};
use s3s::{S3Error, S3Result, s3_error};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use tokio::time::Sleep;

/// What has become of a body.
#[derive(Default)]
pub struct Outcome {
    /// Why it has failed: s3s would call that an internal error.
    pub fault: Mutex<Option<S3Error>>,
    /// It was read to its end, so that the connection can go on.
    pub has_ended: AtomicBool,
}

/// See the module.
pub struct Guarded {
    incoming: Incoming,
    /// `None` once the body has ended.
    payload: Option<Payload>,
    call: Arc<Call>,
    metrics: Arc<Metrics>,
    sums: Option<(Claims, Hasher)>,
    ready: VecDeque<Bytes>,
    /// Runs while the client is waited for.
    stall: Option<Pin<Box<Sleep>>>,
    outcome: Arc<Outcome>,
}

impl Guarded {
    /// Wraps the body of a request.
    ///
    /// # Errors
    /// As [`Claims::of`].
    pub fn wrap(
        request: Request<Incoming>,
        payload: Payload,
        outcome: Arc<Outcome>,
        metrics: Arc<Metrics>,
    ) -> S3Result<Request<s3s::Body>> {
        let (payload, call) = (Some(payload), Call::of(request.extensions())?.clone());
        let is_key_list = request.method() == http::Method::POST && parameter(request.uri(), "delete").is_some();
        let claims = is_key_list.then(|| Claims::of(request.headers())).transpose()?;
        let sums = claims.map(|claims| (claims.hasher(false), claims)).map(|(hasher, claims)| (claims, hasher));
        let guard =
            |incoming| Guarded { incoming, payload, call, metrics, sums, ready: VecDeque::new(), stall: None, outcome };
        Ok(request.map(|incoming| s3s::Body::http_body(guard(incoming))))
    }

    fn poll_bytes(&mut self, context: &mut Context<'_>) -> Poll<S3Result<Option<Bytes>>> {
        while self.ready.is_empty() {
            let Poll::Ready(frame) = Pin::new(&mut self.incoming).poll_frame(context) else {
                ready!(
                    self.stall.get_or_insert_with(|| Box::pin(tokio::time::sleep(IDLE_LIMIT))).as_mut().poll(context)
                );
                return Poll::Ready(Err(s3_error!(RequestTimeout, "No data has come for {IDLE_LIMIT:?}.")));
            };
            self.stall = None;
            let Some(frame) = frame.transpose().map_err(|error| s3_error!(IncompleteBody, "{error}"))? else {
                self.outcome.has_ended.store(true, Ordering::Relaxed);
                let trailer = self.payload.take().map(Payload::finish).transpose()?;
                let trailer = self.call.trailer.get_or_init(|| trailer.unwrap_or_default());
                self.sums.take().map(|(claims, hasher)| claims.verify(&hasher.finish(), Some(trailer))).transpose()?;
                return Poll::Ready(Ok(None));
            };
            let Ok(bytes) = frame.into_data() else { continue };
            self.metrics.received_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            if let Some(payload) = &mut self.payload {
                payload.push(bytes, &mut self.ready)?;
            }
            if let Some((_, hasher)) = &mut self.sums {
                self.ready.iter().for_each(|data| hasher.update(data));
            }
        }
        Poll::Ready(Ok(self.ready.pop_front()))
    }
}

impl Body for Guarded {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<std::io::Result<Frame<Bytes>>>> {
        let bytes = ready!(self.poll_bytes(context)).map_err(|fault| {
            *locked(&self.outcome.fault) = Some(fault);
            std::io::Error::other("the request's body has failed")
        });
        Poll::Ready(bytes.transpose().map(|bytes| bytes.map(Frame::data)))
    }
}
