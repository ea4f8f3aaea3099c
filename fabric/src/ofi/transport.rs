//! One libfabric endpoint as a [`Transport`].
//!
//! Where the provider wants local memory registered (`FI_MR_LOCAL`), every read and write goes through a bounce buffer: an engine's memory
//! may be DAX, which can't be registered, and a copy costs no more than a registration for each transfer.

use super::bounce::{Bounce, BouncePool};
use super::exposure::{Exposer, Revocation};
use super::handles::{Opened, rc_error};
use super::names::{OVER_TCP, canonical_provider};
use super::open::{Queue, open_av, open_endpoint, own_address, source_address};
use super::provider::{WriteFence, choose};
use super::reach::ReachChecks;
use super::registration::{Domain, MappedKey};
use super::{address, connections};
use crate::buffer::{BUFFER_BYTES, Buffer, Context, Kind, Pool, Raw, Registrar};
use crate::ofi::handles;
use crate::transport::{Event, Exposure, Post, Reach, Route, Segment, Transport};
use crate::types::{Access, FabricConfig};
use daos_common::{Der, Error, Result};
use libfabric_sys as lf;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::os::fd::RawFd;
use std::ptr::{NonNull, null_mut};
use std::rc::Rc;
use std::time::Instant;

/// Receives posted at first: a program that asks one thing after another needs no more.
const RECEIVES_FIRST: usize = 4;
/// Most receives kept posted: a burst of this many messages needs no wait for a buffer.
const RECEIVES_MAX: usize = 128;
/// Token of a send whose failure is told.
const TOLD: u64 = 1;
/// Completions taken per call.
const BATCH: usize = 32;

impl Registrar for Rc<Domain> {
    fn register_buffer(&self, memory: *mut u8, len: usize) -> Result<(Box<dyn Any>, *mut c_void)> {
        let registration = self.register(memory, len, lf::LF_SEND | lf::LF_RECV)?;
        let desc = registration.desc();
        Ok((Box::new(registration), desc))
    }
}

/// See the module.
pub(crate) struct OfiTransport {
    uri: String,
    scheme: String,
    address: Vec<u8>,
    /// Bytes of an address as the provider reads it.
    native_address_len: usize,
    max_segment: usize,
    inject_bytes: usize,
    write_fence: WriteFence,
    /// Its addresses are those of TCP sockets.
    is_tcp: bool,
    reach: RefCell<ReachChecks>,
    hurried: RefCell<connections::Hurried>,
    addresses: RefCell<connections::Addresses>,
    /// Receives to post again, after a refusal for lack of room.
    missing_receives: Cell<usize>,
    /// Receives kept posted: twice as many after each time that half of them were used at once.
    receives: Cell<usize>,
    receives_max: usize,
    // Closed in this order; the memory of operations goes last.
    exposer: Exposer,
    /// For local memory, if that has to be registered.
    bounces: Option<BouncePool>,
    ep: Opened<lf::fid_ep>,
    queue: Queue,
    av: Opened<lf::fid_av>,
    contexts: RefCell<RmaContexts>,
    pool: Rc<Pool>,
    domain: Rc<Domain>,
}

/// What a read or write holds until it ends. The provider hands back the address of the context.
#[repr(C)]
struct RmaContext {
    context: Context,
    bounce: Option<Bounce>,
    /// Where what was read into the bounce buffer belongs, and its length.
    destination: Option<(*mut u8, usize)>,
    key: Option<MappedKey>,
    /// Takes the byte of [`WriteFence::ReadBack`].
    read_back: u8,
}

/// Contexts of reads and writes, at stable addresses, recycled.
#[derive(Default)]
struct RmaContexts {
    free: Vec<NonNull<RmaContext>>,
    all: Vec<NonNull<RmaContext>>,
}

impl RmaContexts {
    fn take(&mut self, token: u64) -> NonNull<RmaContext> {
        let mut context = self.free.pop().unwrap_or_else(|| {
            let context = RmaContext {
                context: Context::new(Kind::Rma),
                bounce: None,
                destination: None,
                key: None,
                read_back: 0,
            };
            let context = NonNull::from(Box::leak(Box::new(context)));
            self.all.push(context);
            context
        });
        // SAFETY: valid, and free: no operation uses it.
        unsafe { context.as_mut() }.context.token = token;
        context
    }
}

impl Drop for RmaContexts {
    fn drop(&mut self) {
        for context in self.all.drain(..) {
            // SAFETY: leaked in `take`; the endpoint is closed, so no operation uses it.
            drop(unsafe { Box::from_raw(context.as_ptr()) });
        }
    }
}

impl OfiTransport {
    /// Opens an endpoint and posts its receives.
    ///
    /// # Errors
    /// As [`crate::Endpoint::open`].
    pub(crate) fn open(config: &FabricConfig) -> Result<OfiTransport> {
        let info = choose(config)?;
        let provider = info.provider_name();
        let place = || {
            let source = source_address(&info).unwrap_or_else(|| "any address".into());
            format!("fabric endpoint {} on {source} (provider {provider})", config.provider)
        };
        let domain = Domain::open(&info).map_err(|error| error.at(place()))?;
        let av = open_av(&domain)?;
        let (ep, queue) = open_endpoint(&domain, &info, &av).map_err(|error| error.at(place()))?;
        domain.endpoint.set(ep.as_ptr());
        let (native, scheme) = (own_address(&ep)?, canonical_provider(&config.provider));
        let own = address::shortened(&native);
        let registers_locally = domain.wants(lf::LF_MR_LOCAL);
        let revocation = match () {
            () if OVER_TCP.contains(&provider.as_str()) => Revocation::HangUp,
            () if info.closing_revokes() => Revocation::Deregistration,
            () => Revocation::None,
        };
        let registrar = registers_locally.then(|| Rc::new(domain.clone()) as Rc<dyn Registrar>);
        let transport = OfiTransport {
            uri: address::format_uri(scheme, &own),
            scheme: scheme.to_owned(),
            address: own,
            native_address_len: native.len(),
            max_segment: info.endpoint().max_msg_size.max(1),
            inject_bytes: info.transmit().inject_size,
            write_fence: info.write_fence(),
            is_tcp: revocation == Revocation::HangUp,
            exposer: Exposer::new(&domain, revocation),
            bounces: registers_locally.then(|| BouncePool::new(&domain, lf::LF_READ | lf::LF_WRITE)),
            reach: RefCell::default(),
            hurried: RefCell::default(),
            addresses: RefCell::default(),
            missing_receives: Cell::new(0),
            receives: Cell::new(0),
            receives_max: RECEIVES_MAX.min(info.receive().size.max(1)),
            contexts: RefCell::default(),
            pool: Pool::new(registrar),
            ep,
            queue,
            av,
            domain,
        };
        transport.pool.take().desc().map_err(|error| error.at(place()))?;
        transport.post_receives();
        if transport.is_tcp {
            transport.addresses.borrow_mut().note(&transport.address);
            connections::accept_well(&transport.address);
        }
        let (mr_mode, fence) = (info.domain().mr_mode, transport.write_fence);
        tracing::debug!(uri = transport.uri, provider, mr_mode, ?fence, ?revocation, "fabric endpoint open");
        Ok(transport)
    }

    fn post_receives(&self) {
        let (missing, posted) = (self.missing_receives.get(), self.receives.get());
        if missing * 2 >= posted {
            let more = posted.clamp(RECEIVES_FIRST, RECEIVES_MAX).min(self.receives_max - posted);
            self.missing_receives.set(missing + more);
            self.receives.set(posted + more);
        }
        while self.missing_receives.get() > 0 {
            let mut buffer = self.pool.take();
            buffer.set_context(Kind::Receive, 0);
            // Those that are posted serve meanwhile; sending tells the reason.
            let (memory, Ok(desc)) = (buffer.space().as_mut_ptr(), buffer.desc()) else { return };
            let raw = buffer.into_raw();
            // SAFETY: the buffer belongs to the operation until its completion gives it back.
            let rc = unsafe { lf::lf_recv(self.ep.as_ptr(), memory.cast(), BUFFER_BYTES, desc, raw.as_ptr().cast()) };
            if rc != 0 {
                // SAFETY: not posted, so still ours.
                drop(unsafe { Buffer::from_raw(raw, &self.pool) });
                if rc != -(lf::FI_EAGAIN as isize) {
                    tracing::warn!(error = handles::rc_text(rc as i64), "fabric receive not posted");
                }
                return;
            }
            self.missing_receives.set(self.missing_receives.get() - 1);
        }
    }

    /// Takes what a successful completion gives back.
    fn completed(&self, entry: &lf::fi_cq_msg_entry, events: &mut Vec<Event>) {
        let Some(context) = NonNull::new(entry.op_context.cast::<Context>()) else { return };
        // SAFETY: the context of an operation of ours, alive until this completion.
        match unsafe { context.as_ref() }.kind {
            Kind::Receive => {
                // SAFETY: the receive is over; its context is the start of the buffer.
                let mut buffer = unsafe { Buffer::from_raw(context.cast::<Raw>(), &self.pool) };
                buffer.set_len(entry.len);
                self.missing_receives.set(self.missing_receives.get() + 1);
                events.push(Event::Received(buffer));
            }
            // SAFETY: as above.
            Kind::Send => drop(unsafe { Buffer::from_raw(context.cast::<Raw>(), &self.pool) }),
            Kind::Rma => {
                // SAFETY: as above; the memory of a read stays valid until its event, and the bounce buffer has that many bytes.
                unsafe {
                    let ended = context.cast::<RmaContext>().as_ref();
                    if let (Some(bounce), Some((local, len))) = (&ended.bounce, ended.destination) {
                        local.copy_from_nonoverlapping(bounce.start(), len);
                    }
                }
                events.push(Event::RmaDone(self.free_context(context.cast()), Ok(())));
            }
        }
    }

    /// Takes the error at the head of the queue.
    fn read_error(&self, events: &mut Vec<Event>) {
        // SAFETY: plain data, for which zero is valid.
        let mut entry: lf::fi_cq_err_entry = unsafe { std::mem::zeroed() };
        // SAFETY: an open queue, a valid entry.
        let rc = unsafe { lf::lf_cq_readerr(self.queue.cq.as_ptr(), &mut entry) };
        let Some(context) = NonNull::new(entry.op_context.cast::<Context>()).filter(|_| rc == 1) else { return };
        // Whatever breaks an operation over a connection shows as a cancelled or failed operation.
        let otherwise = match entry.err {
            libc::ECANCELED => Der::UNREACH,
            _ => Der::IO,
        };
        // SAFETY: as in `completed`.
        let (kind, token) = unsafe { (context.as_ref().kind, context.as_ref().token) };
        match kind {
            Kind::Receive => {
                // SAFETY: as in `completed`.
                drop(unsafe { Buffer::from_raw(context.cast::<Raw>(), &self.pool) });
                self.missing_receives.set(self.missing_receives.get() + 1);
            }
            Kind::Send => {
                // SAFETY: as in `completed`.
                let buffer = unsafe { Buffer::from_raw(context.cast::<Raw>(), &self.pool) };
                if token == TOLD {
                    events.push(Event::SendFailed(buffer, rc_error(otherwise, entry.err.into(), "message not sent")));
                }
            }
            Kind::Rma => {
                let error = rc_error(otherwise, entry.err.into(), "remote memory access failed");
                events.push(Event::RmaDone(self.free_context(context.cast()), Err(error)));
            }
        }
    }

    /// Gives a read or write its bounce buffer and its key, as far as it needs them; the local memory, its descriptor, and the key.
    ///
    /// # Safety
    /// As [`Transport::rma`].
    unsafe fn prepare(&self, segment: &Segment<'_>, context: &mut RmaContext) -> Result<(*mut u8, *mut c_void, u64)> {
        let mut key = segment.region.key;
        if self.domain.wants(lf::LF_MR_RAW) {
            key = context.key.insert(self.domain.map_key(segment.region, segment.behind)?).key;
        }
        let Some(bounces) = &self.bounces else { return Ok((segment.local, null_mut(), key)) };
        let bounce = context.bounce.insert(bounces.take(segment.len)?);
        context.destination = (!segment.write).then_some((segment.local, segment.len));
        if segment.write {
            // SAFETY: the caller's promise; the buffer has that many bytes.
            unsafe { bounce.start().copy_from_nonoverlapping(segment.local, segment.len) };
        }
        Ok((bounce.start(), bounce.registration.desc(), key))
    }

    /// Takes back the context of a read or write that is over; its token.
    fn free_context(&self, mut context: NonNull<RmaContext>) -> u64 {
        self.contexts.borrow_mut().free.push(context);
        // SAFETY: its operation is over; nothing else refers to it.
        let context = unsafe { context.as_mut() };
        context.key = None;
        if let (Some(bounces), Some(bounce)) = (&self.bounces, context.bounce.take()) {
            bounces.give_back(bounce);
        }
        context.context.token
    }
}

impl Transport for OfiTransport {
    fn uri(&self) -> &str {
        &self.uri
    }

    fn address(&self) -> &[u8] {
        &self.address
    }

    fn parse_uri(&self, uri: &str) -> Result<Vec<u8>> {
        address::parse_uri(&self.scheme, uri)
    }

    fn format_uri(&self, address: &[u8]) -> String {
        address::format_uri(&self.scheme, address)
    }

    fn route(&self, address: &[u8]) -> Result<Route> {
        let is_socket = address::socket_address(&self.address).is_some();
        if is_socket && address.len() != self.address.len() {
            let uri = self.format_uri(address);
            return Err(Error::new(Der::INVAL, format!("{uri}: not an address of the kind of {}", self.uri)));
        }
        let (mut route, mut native) = (0, address.to_vec());
        // Providers read as many bytes as their addresses have, or up to a NUL.
        native.resize(self.native_address_len.max(address.len()) + 1, 0);
        // SAFETY: an open address vector; the address is as long as the provider reads.
        match unsafe { lf::lf_av_insert(self.av.as_ptr(), native.as_ptr().cast(), &mut route) } {
            1 => {
                if self.is_tcp {
                    self.addresses.borrow_mut().note(address);
                }
                Ok(route)
            }
            rc => Err(rc_error(Der::UNREACH, rc.into(), &format!("{} not accepted", self.format_uri(address)))),
        }
    }

    fn forget(&self, route: Route, address: &[u8]) {
        // SAFETY: an open address vector, and an entry of it for which no operation is posted any more.
        let rc = unsafe { lf::lf_av_remove(self.av.as_ptr(), route) };
        if rc != 0 {
            tracing::debug!(error = handles::rc_text(rc.into()), "a peer's address stays in the address vector");
        }
        if self.is_tcp {
            self.addresses.borrow_mut().forget(address);
            self.reach.borrow_mut().forget(address);
        }
    }

    fn buffer(&self) -> Buffer {
        self.pool.take()
    }

    fn buffers_in_use(&self) -> usize {
        self.pool.in_use()
    }

    fn send(&self, route: Route, mut buffer: Buffer, told: bool) -> Post<Buffer> {
        let (memory, len) = (buffer.bytes().as_ptr(), buffer.bytes().len());
        if !told && len <= self.inject_bytes {
            // SAFETY: the bytes are copied before the call returns.
            return match unsafe { lf::lf_inject(self.ep.as_ptr(), memory.cast(), len, route) } {
                0 => Post::Posted,
                rc if rc == -(lf::FI_EAGAIN as isize) => Post::Again(buffer),
                rc => Post::Failed(buffer, rc_error(Der::UNREACH, rc as i64, "message not sent")),
            };
        }
        buffer.set_context(Kind::Send, if told { TOLD } else { 0 });
        let desc = match buffer.desc() {
            Ok(desc) => desc,
            Err(error) => return Post::Failed(buffer, error),
        };
        let raw = buffer.into_raw();
        // SAFETY: the buffer belongs to the operation until its completion gives it back.
        let rc = unsafe { lf::lf_send(self.ep.as_ptr(), memory.cast(), len, desc, route, raw.as_ptr().cast()) };
        if rc == 0 {
            return Post::Posted;
        }
        // SAFETY: not posted, so still ours.
        let buffer = unsafe { Buffer::from_raw(raw, &self.pool) };
        match rc {
            rc if rc == -(lf::FI_EAGAIN as isize) => Post::Again(buffer),
            rc => Post::Failed(buffer, rc_error(Der::UNREACH, rc as i64, "message not sent")),
        }
    }

    // SAFETY: the contract of the trait.
    unsafe fn rma(&self, route: Route, segment: &Segment<'_>, token: u64) -> Post<()> {
        let mut context = self.contexts.borrow_mut().take(token);
        // SAFETY: the caller's promise; no operation uses the context yet.
        let (local, desc, key) = match unsafe { self.prepare(segment, context.as_mut()) } {
            Ok(prepared) => prepared,
            Err(error) => {
                self.free_context(context);
                return Post::Failed((), error);
            }
        };
        let (ep, op, local) = (self.ep.as_ptr(), context.as_ptr().cast(), local.cast());
        let (len, remote) = (segment.len, segment.region.addr.wrapping_add(segment.offset));
        // SAFETY: the memory stays valid until the completion; the context lives as long as the endpoint.
        let rc = unsafe {
            match (segment.write, self.write_fence) {
                (true, WriteFence::Ordering) => lf::lf_write(ep, local, len, desc, route, remote, key, op),
                (true, WriteFence::Delivery) => lf::lf_write_delivered(ep, local, len, desc, route, remote, key, op),
                // The write has no context, so only the read behind it makes an event.
                (true, WriteFence::ReadBack) => {
                    match lf::lf_write(ep, local, len, desc, route, remote, key, null_mut()) {
                        0 => {
                            let (byte, last) =
                                (&raw mut (*context.as_ptr()).read_back, remote.wrapping_add(len as u64 - 1));
                            lf::lf_read(ep, byte.cast(), 1, null_mut(), route, last, key, op)
                        }
                        rc => rc,
                    }
                }
                (false, _) => lf::lf_read(ep, local, len, desc, route, remote, key, op),
            }
        };
        if rc == 0 {
            return Post::Posted;
        }
        self.free_context(context);
        match rc {
            rc if rc == -(lf::FI_EAGAIN as isize) => Post::Again(()),
            rc => Post::Failed((), rc_error(Der::UNREACH, rc as i64, "remote memory access not started")),
        }
    }

    fn max_segment(&self) -> usize {
        self.max_segment
    }

    // SAFETY: the contract of the trait.
    unsafe fn expose(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposure> {
        // SAFETY: the same contract.
        unsafe { self.exposer.expose(regions, access) }
    }

    fn poll(&self, events: &mut Vec<Event>) -> usize {
        let mut ended = 0;
        let mut entries = [const { MaybeUninit::<lf::fi_cq_msg_entry>::uninit() }; BATCH];
        // A bound on one turn: tasks get their share between floods.
        for _ in 0..8 {
            // SAFETY: an open queue whose entries have this format, and room for `BATCH` of them.
            let got = unsafe { lf::lf_cq_read(self.queue.cq.as_ptr(), entries.as_mut_ptr().cast(), BATCH) };
            match got {
                got if got > 0 => {
                    ended += got as usize;
                    for entry in &entries[..got as usize] {
                        // SAFETY: the provider has written so many.
                        self.completed(unsafe { entry.assume_init_ref() }, events);
                    }
                    self.post_receives();
                    if (got as usize) < BATCH {
                        break;
                    }
                }
                got if got == -(lf::FI_EAVAIL as isize) => {
                    ended += 1;
                    self.read_error(events);
                    self.post_receives();
                }
                _ => {
                    if self.missing_receives.get() > 0 {
                        self.post_receives();
                    }
                    break;
                }
            }
        }
        ended
    }

    fn fds(&self) -> Vec<RawFd> {
        self.queue.fds.clone()
    }

    fn must_be_polled(&self) -> bool {
        self.queue.fds.is_empty()
    }

    fn may_sleep(&self) -> bool {
        if !self.queue.needs_trywait {
            return true;
        }
        // SAFETY: an open fabric and queue.
        unsafe { lf::lf_trywait(self.domain.fabric.as_ptr(), self.queue.cq.fid()) == 0 }
    }

    fn reach(&self, address: &[u8]) -> Reach {
        match self.is_tcp {
            true => self.reach.borrow_mut().check(address),
            false => Reach::Unknown,
        }
    }

    fn can_reach(&self) -> bool {
        self.is_tcp
    }

    fn hurry(&self, address: &[u8]) {
        self.hurried.borrow_mut().add(address);
    }

    fn check_liveness(&self) {
        self.hurried.borrow_mut().step(&self.addresses.borrow());
    }

    fn hang_up(&self, address: &[u8]) {
        if self.is_tcp {
            connections::hang_up(&self.addresses.borrow(), &self.address, address);
        }
    }

    fn disconnect(&self, address: &[u8]) {
        if self.is_tcp {
            connections::disconnect(&self.addresses.borrow(), address);
        }
    }

    fn now(&self) -> Instant {
        Instant::now()
    }
}
