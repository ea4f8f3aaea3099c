//! Provider names of DAOS configurations, and the libfabric providers that they stand for.
//!
//! | name | libfabric provider, first found wins | endpoint is placed by |
//! |---|---|---|
//! | `ofi+tcp` | `tcp` (libfabric 2), `net` (1.16 to 1.17), `tcp;ofi_rxm` | IP address and port |
//! | `ofi+verbs`, `ofi+verbs;ofi_rxm` | `verbs;ofi_rxm` | IP address and port |
//! | `ofi+cxi` | `cxi` | NIC (`cxi0`) and PID |
//! | `ofi+opx`, `ofi+efa`, `ofi+psm2`, `ofi+psm3` | the same | domain |
//! | `ucx+TRANSPORTS` | `ucx` | `UCX_TLS` and `UCX_NET_DEVICES` |
//! | `ofi+shm`, `sm` | `shm` | nothing |
//! | any other `ofi+X` | X | IP address and port |
//!
//! Both ends need the same provider: `tcp` and `net` understand each other, `tcp;ofi_rxm` is another protocol.

use daos_common::{Der, Result};

/// What `ofi+tcp` may mean, best first.
pub(crate) const OVER_TCP: [&str; 3] = ["tcp", "net", "tcp;ofi_rxm"];
pub(crate) const VERBS: &str = "verbs;ofi_rxm";

/// How a provider is told where an endpoint is to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Addressing {
    Ip,
    Cxi,
    /// It picks the address itself, on the domain that is named.
    Domain,
    Ucx,
    SharedMemory,
}

impl Addressing {
    /// That of a libfabric provider.
    pub(crate) fn of(provider: &str) -> Addressing {
        match provider {
            "cxi" => Addressing::Cxi,
            "opx" | "efa" | "psm" | "psm2" | "psm3" => Addressing::Domain,
            "ucx" => Addressing::Ucx,
            "shm" => Addressing::SharedMemory,
            _ => Addressing::Ip,
        }
    }
}

/// The one name of a provider that has several. URIs begin with it.
pub fn canonical_provider(name: &str) -> &str {
    match name {
        "ofi+verbs" => "ofi+verbs;ofi_rxm",
        "ofi+tcp_rxm" => "ofi+tcp;ofi_rxm",
        "sm" | "na+sm" | "ofi+sm" => "ofi+shm",
        other => other,
    }
}

/// The libfabric providers that `name` may mean, best first.
///
/// # Errors
/// `INVAL`: it is no provider name.
pub(crate) fn candidates(name: &str) -> Result<Vec<&str>> {
    match canonical_provider(name).split_once('+') {
        Some(("ofi", "tcp")) => Ok(OVER_TCP.to_vec()),
        Some(("ofi", provider)) if !provider.is_empty() => Ok(vec![provider]),
        Some(("ucx", transports)) if !transports.is_empty() => Ok(vec!["ucx"]),
        _ => Err(Der::INVAL.err(format!(
            "unknown fabric provider {name:?}; `daos_server network scan` lists those of this host, such as ofi+tcp or ofi+verbs"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: every provider name of upstream's manual resolves, and only those with IP addresses are given one.
    #[test]
    fn upstreams_names() {
        for (name, provider, addressing) in [
            ("ofi+tcp", "tcp", Addressing::Ip),
            ("ofi+tcp;ofi_rxm", "tcp;ofi_rxm", Addressing::Ip),
            ("ofi+verbs", VERBS, Addressing::Ip),
            ("ofi+verbs;ofi_rxm", VERBS, Addressing::Ip),
            ("ofi+cxi", "cxi", Addressing::Cxi),
            ("ofi+opx", "opx", Addressing::Domain),
            ("ofi+efa", "efa", Addressing::Domain),
            ("ucx+dc_x", "ucx", Addressing::Ucx),
            ("ucx+all", "ucx", Addressing::Ucx),
            ("sm", "shm", Addressing::SharedMemory),
        ] {
            let first = candidates(name).unwrap()[0];
            assert_eq!((first, Addressing::of(first)), (provider, addressing), "{name}");
        }
        for wrong in ["", "tcp", "ofi+", "ucx+", "mpi+static"] {
            assert_eq!(candidates(wrong).unwrap_err().code(), Der::INVAL, "{wrong}");
        }
    }
}
