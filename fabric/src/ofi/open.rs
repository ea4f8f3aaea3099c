//! Opening the libfabric objects of an endpoint.

use super::names::VERBS;
use super::provider::Info;
use super::registration::Domain;
use super::{Opened, address, rc_error};
use crate::wire::ADDRESS_MAX_BYTES;
use daos_common::{Der, Error, Result};
use libfabric_sys as lf;
use std::os::fd::RawFd;

pub(crate) fn open_av(domain: &Domain) -> Result<Opened<lf::fid_av>> {
    let open = |kind: i32| {
        // SAFETY: plain data, for which zero is valid.
        let mut attr: lf::fi_av_attr = unsafe { std::mem::zeroed() };
        attr.type_ = kind as _;
        Opened::new("an address vector", |av| {
            // SAFETY: an open domain, valid attributes.
            unsafe { lf::lf_av_open(domain.domain.as_ptr(), &mut attr, av) }
        })
    };
    open(lf::LF_AV_TABLE).or_else(|_| open(lf::LF_AV_MAP))
}

/// A completion queue, and how to wait for it.
pub(crate) struct Queue {
    pub(crate) cq: Opened<lf::fid_cq>,
    /// The descriptors to sleep on; none where the provider has to be polled.
    pub(crate) fds: Vec<RawFd>,
    /// `fi_trywait` says whether they can be trusted.
    pub(crate) needs_trywait: bool,
}

/// Opens the completion queue and the endpoint. Providers that have no wait object, or don't hand it out, are polled.
pub(crate) fn open_endpoint(
    domain: &Domain,
    info: &Info,
    av: &Opened<lf::fid_av>,
) -> Result<(Opened<lf::fid_ep>, Queue)> {
    // libfabric 1.17's `net` never clears its wake-up signal; its descriptors are watched one by one instead.
    let by_pollfds = info.provider_name() == "net";
    let waitable = open_cq(domain, info, if by_pollfds { lf::LF_WAIT_POLLFD } else { lf::LF_WAIT_FD });
    // A descriptor says nothing of what a provider has to do by itself, such as sending again.
    let waitable = waitable.ok().filter(|_| !info.provider_name().ends_with(";ofi_rxd"));
    let (can_wait, cq) = (waitable.is_some(), waitable.map_or_else(|| open_cq(domain, info, lf::LF_WAIT_NONE), Ok)?);
    let ep = open_ep(domain, info, &cq, av)?;
    let fds =
        can_wait.then(|| wait_fds(&cq, by_pollfds).inspect_err(|error| tracing::debug!("{error}; it is polled")).ok());
    let fds = fds.flatten().unwrap_or_default();
    Ok((ep, Queue { cq, needs_trywait: !fds.is_empty() && !by_pollfds, fds }))
}

fn open_cq(domain: &Domain, info: &Info, wait_object: i32) -> Result<Opened<lf::fid_cq>> {
    // SAFETY: plain data, for which zero is valid.
    let mut attr: lf::fi_cq_attr = unsafe { std::mem::zeroed() };
    attr.format = lf::LF_CQ_FORMAT_MSG as _;
    attr.wait_obj = wait_object as _;
    attr.size = (info.transmit().size + info.receive().size).max(1024);
    Opened::new("a completion queue", |cq| {
        // SAFETY: an open domain, valid attributes.
        unsafe { lf::lf_cq_open(domain.domain.as_ptr(), &mut attr, cq) }
    })
}

fn open_ep(
    domain: &Domain,
    info: &Info,
    cq: &Opened<lf::fid_cq>,
    av: &Opened<lf::fid_av>,
) -> Result<Opened<lf::fid_ep>> {
    let ep = Opened::new("an endpoint", |ep| {
        // SAFETY: an open domain, libfabric's own description.
        unsafe { lf::lf_endpoint(domain.domain.as_ptr(), info.as_ptr(), ep) }
    })?;
    // SAFETY: all objects are open and of one domain.
    let rc = unsafe {
        match lf::lf_ep_bind(ep.as_ptr(), cq.fid(), lf::LF_TRANSMIT | lf::LF_RECV) {
            0 => match lf::lf_ep_bind(ep.as_ptr(), av.fid(), 0) {
                0 => lf::lf_enable(ep.as_ptr()),
                rc => rc,
            },
            rc => rc,
        }
    };
    match rc {
        0 => Ok(ep),
        rc => {
            let error = rc_error(Der::HG, rc.into(), "libfabric could not enable the endpoint");
            let remedy = "; if its queues are too large for the device, set FI_UNIVERSE_SIZE=64";
            Err(error.code().err(error.message().to_owned() + if info.provider_name() == VERBS { remedy } else { "" }))
        }
    }
}

pub(crate) fn own_address(ep: &Opened<lf::fid_ep>) -> Result<Vec<u8>> {
    let mut bytes = vec![0u8; ADDRESS_MAX_BYTES];
    let mut len = bytes.len();
    // SAFETY: an open endpoint, room for `len` bytes.
    let rc = unsafe { lf::lf_getname(ep.fid(), bytes.as_mut_ptr().cast(), &mut len) };
    if rc != 0 {
        return Err(rc_error(Der::HG, rc.into(), "address of the fabric endpoint"));
    }
    bytes.truncate(len);
    Ok(bytes)
}

/// Where the endpoint is to be, for messages.
pub(crate) fn source_address(info: &Info) -> Option<String> {
    let (address, len) = (info.get().src_addr.cast::<u8>(), info.get().src_addrlen);
    if address.is_null() {
        return None;
    }
    // SAFETY: libfabric gives the length of the address.
    let bytes = unsafe { std::slice::from_raw_parts(address, len) };
    address::socket_address(bytes).map(|socket| socket.to_string())
}

/// The descriptors to sleep on.
fn wait_fds(cq: &Opened<lf::fid_cq>, by_pollfds: bool) -> Result<Vec<RawFd>> {
    if !by_pollfds {
        let mut fd = -1;
        // SAFETY: an open queue, room for its descriptor.
        return match unsafe { lf::lf_cq_waitfd(cq.as_ptr(), &mut fd) } {
            0 => Ok(vec![fd]),
            rc => Err(rc_error(Der::HG, rc.into(), "descriptor of the completion queue")),
        };
    }
    // The queue adds to its list of descriptors only when it really waits, which a short time limit may prevent on a
    // busy machine.
    for timeout_ms in [1, 10, 100, 1000] {
        let mut entry = lf::fi_cq_msg_entry { op_context: std::ptr::null_mut(), flags: 0, len: 0 };
        let mut fds = [0 as RawFd; 16];
        // SAFETY: an open queue on which nothing can have completed yet, room for one entry and 16 descriptors.
        let rc = unsafe {
            lf::lf_cq_sread(cq.as_ptr(), (&raw mut entry).cast(), 1, timeout_ms);
            lf::lf_cq_waitfds(cq.as_ptr(), fds.as_mut_ptr(), fds.len())
        };
        if rc < 0 {
            return Err(rc_error(Der::HG, rc.into(), "descriptors of the completion queue"));
        }
        // The wake-up signal is a socket; it tells only of completions that this thread has made itself.
        let watched: Vec<RawFd> = fds[..rc as usize].iter().copied().filter(|&fd| !is_socket(fd)).collect();
        if !watched.is_empty() {
            return Ok(watched);
        }
    }
    Err(Error::new(Der::HG, "the completion queue has no descriptor to sleep on"))
}

fn is_socket(fd: RawFd) -> bool {
    // SAFETY: plain data, for which zero is valid; fstat fills it.
    unsafe {
        let mut stat: libc::stat = std::mem::zeroed();
        libc::fstat(fd, &mut stat) == 0 && stat.st_mode & libc::S_IFMT == libc::S_IFSOCK
    }
}
