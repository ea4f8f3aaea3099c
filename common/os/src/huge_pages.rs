//! The kernel's pool of huge pages of the default size.

use daos_common::{Der, Error, Result};

/// That pool.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub struct HugePages {
    pub total: u64,
    /// Neither used nor reserved.
    pub free: u64,
    pub page_bytes: u64,
}

impl HugePages {
    /// Of this host, now.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the kernel has none; what reading `/proc/meminfo` says.
    pub fn of_host() -> Result<HugePages> {
        let text = std::fs::read_to_string("/proc/meminfo").map_err(|error| Error::from(error).at("/proc/meminfo"))?;
        HugePages::parse(&text)
    }

    /// From the text of `/proc/meminfo`.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the kernel has none.
    pub fn parse(meminfo: &str) -> Result<HugePages> {
        let number = |name: &str| {
            let value =
                meminfo.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
            value.ok_or_else(|| Der::NOTSUPPORTED.err("this kernel has no huge pages (CONFIG_HUGETLBFS)"))
        };
        let (free, reserved): (u64, u64) = (number("HugePages_Free:")?, number("HugePages_Rsvd:")?);
        let page_bytes = number("Hugepagesize:")?.max(1) << 10;
        Ok(HugePages { total: number("HugePages_Total:")?, free: free.saturating_sub(reserved), page_bytes })
    }
}
