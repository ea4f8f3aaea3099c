//! Keys of upstream's `daos_server.yml` that are read and have no effect here. A site's file loads, and its owner is told once.

use super::yaml::RawServer;

/// The names of those fields of a structure that are set.
macro_rules! given {
    ($of:expr; $($key:ident),*) => {
        [$($of.$key.as_ref().map(|_| stringify!($key))),*].into_iter().flatten()
    };
}

/// A warning that names such keys of a file, if it has any.
pub fn warning(raw: &RawServer) -> Option<String> {
    let mut keys: Vec<&str> =
        given!(raw; allow_numa_imbalance, allow_thp, disable_hotplug, disable_vmd, enable_hotplug, firmware_helper_log_file, helper_log_file, hyperthreads,
        kernel_config_path, secondary_provider_endpoints, system_ram_reserved)
        .collect();
    let mut tiers = raw.engines.iter().flatten().flat_map(|engine| engine.value.storage.iter().flatten());
    let has_nvme = tiers.any(|tier| tier.value.class.as_ref().is_some_and(|class| class.value == "nvme"));
    keys.extend(given!(raw; bdev_exclude, disable_hugepages, disable_vfio, nr_hugepages).filter(|_| !has_nvme));
    keys.extend(raw.control_metadata.iter().flat_map(|it| given!(it; device, allow_spdk_conf_override)));
    for engine in raw.engines.iter().flatten().map(|engine| &engine.value) {
        keys.extend(
            given!(engine; acceleration, bypass_health_chk, modules, secondary_provider_endpoints, spdk_rpc_server),
        );
        keys.extend(given!(engine; spdk_iobuf).filter(|_| !has_nvme));
        // Only Slingshot has authorization keys.
        if engine.provider.as_ref().or(raw.provider.as_ref()).is_none_or(|provider| provider.value != "ofi+cxi") {
            keys.extend(given!(engine; fabric_auth_key).chain(given!(raw; fabric_auth_key)));
        }
        keys.extend(engine.nr_xs_helpers.iter().filter(|count| count.value != 0).map(|_| "nr_xs_helpers"));
        keys.extend(engine.storage.iter().flatten().flat_map(|tier| given!(tier.value; bdev_busid_range, bdev_number)));
    }
    keys.sort_unstable();
    keys.dedup();
    (!keys.is_empty()).then(|| format!("these keys have no effect here: {}", keys.join(", ")))
}
