//! Which libfabric provider a name such as `ofi+tcp` means, and what it offers.
//!
//! | name | providers, first found wins |
//! |---|---|
//! | `ofi+tcp` | `tcp` (reliable datagrams over TCP, libfabric 2), `net` (the same, 1.16 to 1.17), `tcp;ofi_rxm` |
//! | `ofi+tcp;ofi_rxm`, `ofi+verbs;ofi_rxm`, `ofi+shm`, `ofi+sockets`, any other `ofi+X` | X |
//!
//! Both ends must have the same: `tcp` and `net` understand each other, `tcp;ofi_rxm` is another protocol.

use super::address::interface_address;
use super::{library, rc_error};
use crate::FabricConfig;
use daos_common::{Der, Error, Result};
use libfabric_sys::{self as lf, Library};
use std::ffi::{CStr, CString};

/// What `ofi+tcp` may mean, best first.
const OVER_TCP: [&str; 3] = ["tcp", "net", "tcp;ofi_rxm"];

/// A provider's description, freed on drop.
pub(crate) struct Info {
    raw: *mut lf::fi_info,
    library: &'static Library,
}

impl Info {
    /// A copy of one of the library's, or an empty one for null.
    ///
    /// # Safety
    /// `original` is null or valid.
    unsafe fn copy(library: &'static Library, original: *const lf::fi_info) -> Result<Info> {
        // SAFETY: the caller's promise.
        match unsafe { library.fi_dupinfo(original) } {
            raw if raw.is_null() => Err(Error::new(Der::NOMEM, "no memory for a fabric description")),
            raw => Ok(Info { raw, library }),
        }
    }

    /// The list of what fits these hints, at an address of this host if one is given.
    fn matches(&self, node: Option<&CStr>, port: Option<&CStr>, what: &str) -> Result<Info> {
        let pointer = |value: Option<&CStr>| value.map_or(std::ptr::null(), CStr::as_ptr);
        let flags = if node.is_some() || port.is_some() { lf::LF_SOURCE } else { 0 };
        let (library, mut raw) = (self.library, std::ptr::null_mut());
        // SAFETY: valid strings or null, valid hints; `raw` receives a list that `Info` frees.
        let rc =
            unsafe { library.fi_getinfo(lf::LF_API_VERSION, pointer(node), pointer(port), flags, self.raw, &mut raw) };
        if rc != 0 || raw.is_null() {
            // SAFETY: no arguments.
            let version = unsafe { library.fi_version() };
            return Err(rc_error(
                Der::INVAL,
                rc.into(),
                &format!("{what} of libfabric {}.{}", version >> 16, version & 0xffff),
            ));
        }
        Ok(Info { raw, library })
    }

    /// The libfabric that it is of.
    pub(crate) fn library(&self) -> &'static Library {
        self.library
    }

    pub(crate) fn as_ptr(&self) -> *mut lf::fi_info {
        self.raw
    }

    pub(crate) fn get(&self) -> &lf::fi_info {
        // SAFETY: never null, see `copy` and `matches`.
        unsafe { &*self.raw }
    }

    pub(crate) fn domain(&self) -> &lf::fi_domain_attr {
        // SAFETY: libfabric fills the attributes of every info.
        unsafe { &*self.get().domain_attr }
    }

    pub(crate) fn endpoint(&self) -> &lf::fi_ep_attr {
        // SAFETY: as in `domain`.
        unsafe { &*self.get().ep_attr }
    }

    pub(crate) fn transmit(&self) -> &lf::fi_tx_attr {
        // SAFETY: as in `domain`.
        unsafe { &*self.get().tx_attr }
    }

    pub(crate) fn receive(&self) -> &lf::fi_rx_attr {
        // SAFETY: as in `domain`.
        unsafe { &*self.get().rx_attr }
    }

    /// libfabric's name of the provider.
    pub(crate) fn provider_name(&self) -> String {
        // SAFETY: filled by libfabric; the name is NUL-terminated.
        unsafe { CStr::from_ptr((*self.get().fabric_attr).prov_name).to_string_lossy().into_owned() }
    }
}

impl Drop for Info {
    fn drop(&mut self) {
        // SAFETY: made by libfabric, freed once.
        unsafe { self.library.fi_freeinfo(self.raw) };
    }
}

/// The providers that `name` may mean, best first.
fn candidates(name: &str) -> Result<Vec<&str>> {
    match name {
        "ofi+tcp" => Ok(OVER_TCP.to_vec()),
        _ => match name.strip_prefix("ofi+") {
            Some(provider) if !provider.is_empty() => Ok(vec![provider]),
            _ => Err(Error::new(
                Der::INVAL,
                format!("unknown fabric provider {name:?}; use ofi+tcp, ofi+tcp;ofi_rxm, ofi+verbs;ofi_rxm or ofi+shm"),
            )),
        },
    }
}

/// Finds the provider for a configuration.
///
/// # Errors
/// `INVAL`: unknown name, no such interface, or the installed libfabric has none of the providers.
pub(crate) fn choose(config: &FabricConfig) -> Result<Info> {
    let names = candidates(&config.provider)?;
    let mut last = None;
    for name in &names {
        match get_info(name, config) {
            Ok(info) => return Ok(info),
            // Only "no such thing here" lets the next name be tried.
            Err(error) => last = Some(error),
        }
    }
    let reason = last.map(|error| format!(" ({})", error.message())).unwrap_or_default();
    Err(Error::new(
        Der::INVAL,
        format!(
            "libfabric offers no reliable datagram endpoint for provider {}{}{}: tried {}; `fi_info -l` lists what it has",
            config.provider,
            config.interface.as_ref().map(|name| format!(" on interface {name}")).unwrap_or_default(),
            reason,
            names.join(", "),
        ),
    ))
}

/// What one provider offers for the configuration.
fn get_info(provider: &str, config: &FabricConfig) -> Result<Info> {
    let speaks_ip = !matches!(provider, "shm" | "psm" | "psm2" | "psm3");
    let hints = hints(library::of_provider(provider)?, Some(provider), config.domain.as_deref())?;
    let node = match &config.interface {
        Some(name) if speaks_ip => Some(interface_address(name)?),
        _ => None,
    };
    let node_c = node.map(|ip| text("address", &ip.to_string())).transpose()?;
    let port_c = match config.port {
        Some(port) if speaks_ip => Some(text("port", &port.to_string())?),
        _ => None,
    };
    pick(hints.matches(node_c.as_deref(), port_c.as_deref(), &format!("provider {provider}"))?, provider)
}

/// What any endpoint here needs of a provider: the one named, on the domain named.
fn hints(library: &'static Library, provider: Option<&str>, domain: Option<&str>) -> Result<Info> {
    // SAFETY: null.
    let hints = unsafe { Info::copy(library, std::ptr::null()) }?;
    let (provider_c, domain_c) =
        (provider.map(|it| text("provider", it)).transpose()?, domain.map(|it| text("domain", it)).transpose()?);
    // SAFETY: the hints and their attributes are valid; strings are given as malloc'ed copies, which libfabric frees.
    unsafe {
        let info = &mut *hints.as_ptr();
        info.caps = lf::LF_MSG | lf::LF_RMA;
        info.mode = lf::LF_CONTEXT | lf::LF_CONTEXT2;
        (*info.ep_attr).type_ = lf::LF_EP_RDM as _;
        if let Some(name) = &provider_c {
            (*info.fabric_attr).prov_name = libc::strdup(name.as_ptr());
        }
        let domain = &mut *info.domain_attr;
        domain.mr_mode =
            lf::LF_MR_LOCAL | lf::LF_MR_VIRT_ADDR | lf::LF_MR_ALLOCATED | lf::LF_MR_PROV_KEY | lf::LF_MR_ENDPOINT;
        domain.threading = lf::LF_THREAD_DOMAIN as _;
        lf::lf_manual_progress(domain);
        if let Some(name) = &domain_c {
            domain.name = libc::strdup(name.as_ptr());
        }
    }
    Ok(hints)
}

fn text(what: &str, value: &str) -> Result<CString> {
    CString::new(value).map_err(|_| Error::new(Der::INVAL, format!("{what} {value:?} holds a NUL byte")))
}

/// A provider that works on a network device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Its name in configurations, e.g. `ofi+tcp`.
    pub provider: String,
    /// Network interface or RDMA device.
    pub device: String,
}

/// What the installed libfabric offers on this machine's devices, best first. Ours offers TCP where there is none.
///
/// # Errors
/// `INVAL`: it has no provider that would do.
pub fn offers() -> Result<Vec<Offer>> {
    let library = library::system().or_else(|missing| library::own().ok_or(missing))?;
    let (list, mut offers) = (hints(library, None, None)?.matches(None, None, "providers")?, Vec::new());
    let mut entry = list.as_ptr();
    while !entry.is_null() {
        // SAFETY: an entry of libfabric's list; it fills the attributes, and their names are NUL-terminated or null.
        let (provider, device, next) = unsafe {
            let text = |name: *const std::ffi::c_char| match name.is_null() {
                true => String::new(),
                false => CStr::from_ptr(name).to_string_lossy().into_owned(),
            };
            (text((*(*entry).fabric_attr).prov_name), text((*(*entry).domain_attr).name), (*entry).next)
        };
        let over_tcp = OVER_TCP.contains(&provider.as_str());
        let names = [over_tcp.then(|| "ofi+tcp".to_string()), Some(format!("ofi+{provider}"))];
        for provider in names.into_iter().flatten() {
            let offer = Offer { provider, device: device.clone() };
            if !offers.contains(&offer) {
                offers.push(offer);
            }
        }
        entry = next;
    }
    Ok(offers)
}

/// The first of a list that is the provider asked for: a request for `tcp` may be answered with a layered one. Of
/// several addresses, an IPv4 one.
fn pick(list: Info, provider: &str) -> Result<Info> {
    let mut best: *mut lf::fi_info = std::ptr::null_mut();
    let mut entry = list.as_ptr();
    while !entry.is_null() {
        // SAFETY: an entry of libfabric's list.
        let (name, format, next) = unsafe {
            let name = CStr::from_ptr((*(*entry).fabric_attr).prov_name).to_string_lossy().into_owned();
            (name, (*entry).addr_format, (*entry).next)
        };
        let is_v4 = format == lf::LF_SOCKADDR_IN;
        if name == provider && (best.is_null() || is_v4) {
            best = entry;
            if is_v4 {
                break;
            }
        }
        entry = next;
    }
    if best.is_null() {
        return Err(Error::new(Der::INVAL, format!("provider {provider} has no reliable datagram endpoint")));
    }
    // SAFETY: an entry of the list, which is freed on return.
    unsafe { Info::copy(list.library, best) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: TCP is offered, on loopback too, by its name in configurations, and nothing twice.
    #[test]
    fn tcp_is_offered() {
        let offers = offers().unwrap();
        assert!(offers.iter().any(|offer| offer.provider == "ofi+tcp" && offer.device == "lo"), "{offers:?}");
        assert!((1..offers.len()).all(|at| !offers[..at].contains(&offers[at])), "{offers:?}");
    }
}
