//! Finding the libfabric provider for a configuration, and what this host's providers offer.

use super::address::interface_address;
use super::handles::rc_error;
use super::names::{Addressing, OVER_TCP, VERBS, candidates};
use super::{cxi, library, settings};
use crate::types::FabricConfig;
use daos_common::{Der, Error, Result};
use libfabric_sys as lf;
use libfabric_sys::Library;
use std::ffi::{CStr, CString};
use std::sync::OnceLock;

/// The transports of UCX that are listed where libfabric has the provider `ucx`.
const UCX_NAMES: [&str; 4] = ["ucx+dc_x", "ucx+rc_x", "ucx+ud_x", "ucx+all"];

/// Whether libfabric is known to run without its registration cache; decided when verbs is first asked for.
static CACHE_IS_OFF: OnceLock<bool> = OnceLock::new();

/// What keeps a fetch's reply from overtaking its data.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WriteFence {
    /// Messages arrive after the writes before them. It costs nothing.
    Ordering,
    /// A write completes when it is delivered: a round trip.
    Delivery,
    /// The provider has neither, so the last byte of a write is read back: a round trip.
    ReadBack,
}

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
                &format!(
                    "{what} of libfabric {}.{}{}",
                    version >> 16,
                    version & 0xffff,
                    super::library::filter_advice(library)
                ),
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

    /// The cheapest that it has.
    pub(crate) fn write_fence(&self) -> WriteFence {
        match self.transmit().msg_order & lf::LF_ORDER_SAW {
            0 if self.provider_name() == "ucx" => WriteFence::ReadBack,
            0 => WriteFence::Delivery,
            _ => WriteFence::Ordering,
        }
    }

    /// Whether the network adapter refuses every access to a region once it is closed.
    pub(crate) fn closing_revokes(&self) -> bool {
        self.provider_name() == VERBS && CACHE_IS_OFF.get() == Some(&true)
    }

    /// libfabric's name of the domain.
    fn domain_name(&self) -> String {
        // SAFETY: filled by libfabric.
        unsafe { name_at(self.domain().name) }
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
    apply_settings(provider, config);
    let Source { node, service, domain } = Source::of(provider, config)?;
    let hints = hints(library::of_provider(provider)?, Some(provider), domain)?;
    let node = node.map(|node| text("address", &node)).transpose()?;
    let service = service.map(|service| text("port", &service.to_string())).transpose()?;
    let asking = |order: u64, flags: u64| {
        // SAFETY: the hints have their attributes.
        unsafe { ((*hints.get().tx_attr).msg_order, (*hints.get().tx_attr).op_flags) = (order, flags) };
        pick(hints.matches(node.as_deref(), service.as_deref(), &format!("provider {provider}"))?, provider)
    };
    let info = match provider {
        "ucx" => asking(0, lf::LF_COMPLETION)?,
        _ => asking(lf::LF_ORDER_SAW, 0).or_else(|_| asking(0, lf::LF_DELIVERY_COMPLETE))?,
    };
    // SAFETY: as above. Only writes ask for delivery, each by itself.
    unsafe { (*info.get().tx_attr).op_flags &= !lf::LF_DELIVERY_COMPLETE };
    if provider == "cxi" {
        set_auth_key(&info, config.auth_key.as_deref())?;
    }
    Ok(info)
}

fn apply_settings(provider: &str, config: &FabricConfig) {
    let is_off = || std::env::var_os(settings::CACHE_COUNT).is_some_and(|count| count == "0");
    let is_late = provider == VERBS && !is_off() && library::is_system_loaded();
    settings::for_provider(provider, config);
    if provider == VERBS {
        CACHE_IS_OFF.get_or_init(|| is_off() && !is_late);
    }
}

fn set_auth_key(info: &Info, key: Option<&str>) -> Result<()> {
    let Some(key) = cxi::auth_key(key, &info.domain_name(), |name| std::env::var(name).ok())? else { return Ok(()) };
    // SAFETY: the attributes are valid; the key is a malloc'ed copy, which libfabric frees with them.
    unsafe {
        let (domain, copy) = (&mut *info.get().domain_attr, libc::malloc(key.len()).cast::<[u8; 8]>());
        if copy.is_null() {
            return Err(Der::NOMEM.err("no memory for an authorization key"));
        }
        copy.write(key);
        libc::free(domain.auth_key.cast());
        (domain.auth_key, domain.auth_key_size) = (copy.cast(), key.len());
    }
    Ok(())
}

/// Where an endpoint is to be, in the terms of `fi_getinfo`.
#[derive(Default, PartialEq, Eq, Debug)]
struct Source<'a> {
    node: Option<String>,
    service: Option<u16>,
    domain: Option<&'a str>,
}

impl<'a> Source<'a> {
    fn of(provider: &str, config: &'a FabricConfig) -> Result<Source<'a>> {
        // Agents name the interface where they know no domain. Only OPX and the providers over sockets have such domains.
        let is_interfaces = provider == "opx" || OVER_TCP.contains(&provider);
        let domain = config.domain.as_deref().filter(|_| is_interfaces || config.domain != config.interface);
        Ok(match Addressing::of(provider) {
            Addressing::Ip => {
                let address = config.interface.as_deref().map(interface_address).transpose()?;
                Source { node: address.map(|address| address.to_string()), service: config.port, domain }
            }
            Addressing::Cxi => {
                let service = config.port.map(cxi::pid);
                Source { node: domain.filter(|_| service.is_some()).map(str::to_owned), service, domain }
            }
            Addressing::Domain => Source { domain, ..Source::default() },
            Addressing::Ucx | Addressing::SharedMemory => Source::default(),
        })
    }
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
        if provider == Some("ucx") || provider.is_none() {
            domain.mr_mode |= lf::LF_MR_RAW;
        }
        domain.threading = lf::LF_THREAD_DOMAIN as _;
        lf::lf_manual_progress(domain);
        if let Some(name) = &domain_c {
            domain.name = libc::strdup(name.as_ptr());
        }
    }
    Ok(hints)
}

/// # Safety
/// `name` is null or NUL-terminated.
unsafe fn name_at(name: *const std::ffi::c_char) -> String {
    // SAFETY: the caller's promise.
    if name.is_null() { String::new() } else { unsafe { CStr::from_ptr(name) }.to_string_lossy().into_owned() }
}

fn text(what: &str, value: &str) -> Result<CString> {
    CString::new(value).map_err(|_| Error::new(Der::INVAL, format!("{what} {value:?} holds a NUL byte")))
}

/// A provider that works on a network device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Its name in configurations, e.g. `ofi+tcp`.
    pub provider: String,
    /// Its domain: a network interface or an RDMA device. UCX has one, `ucx`, for all devices.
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
            (name_at((*(*entry).fabric_attr).prov_name), name_at((*(*entry).domain_attr).name), (*entry).next)
        };
        let names = match provider.as_str() {
            "ucx" => UCX_NAMES.map(str::to_owned).to_vec(),
            VERBS => vec![format!("ofi+{provider}"), "ofi+verbs".to_owned()],
            tcp if OVER_TCP.contains(&tcp) => vec!["ofi+tcp".to_owned(), format!("ofi+{provider}")],
            _ => vec![format!("ofi+{provider}")],
        };
        for provider in names {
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

    /// Aim: providers without IP addresses get their device, and never an address or a port.
    #[test]
    fn sources() {
        let config = |domain: &str, port| FabricConfig {
            interface: Some("lo".into()),
            domain: Some(domain.into()),
            port,
            ..FabricConfig::default()
        };
        for (provider, config, node, service, domain) in [
            ("tcp", config("lo", Some(31416)), Some("127.0.0.1"), Some(31416), Some("lo")),
            (VERBS, config("lo", None), Some("127.0.0.1"), None, None),
            (VERBS, config("mlx5_0", None), Some("127.0.0.1"), None, Some("mlx5_0")),
            ("cxi", config("cxi1", Some(31416)), Some("cxi1"), Some(245), Some("cxi1")),
            ("cxi", config("cxi1", None), None, None, Some("cxi1")),
            ("opx", config("ib0", Some(31416)), None, None, Some("ib0")),
            ("efa", config("rdmap0s6-rdm", Some(31416)), None, None, Some("rdmap0s6-rdm")),
            ("ucx", config("mlx5_0:1", Some(31416)), None, None, None),
        ] {
            let expected = Source { node: node.map(str::to_owned), service, domain };
            assert_eq!(Source::of(provider, &config).unwrap(), expected, "{provider}");
        }
    }

    /// Aim: TCP is offered, on loopback too, by its name in configurations, and nothing twice.
    #[test]
    fn tcp_is_offered() {
        let offers = offers().unwrap();
        assert!(offers.iter().any(|offer| offer.provider == "ofi+tcp" && offer.device == "lo"), "{offers:?}");
        assert!((1..offers.len()).all(|at| !offers[..at].contains(&offers[at])), "{offers:?}");
    }
}
