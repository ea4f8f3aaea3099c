//! Names of what DAOS keeps in an engine's directories, which may hold other things, too.

/// The device list.
pub const NVME_CONF: &str = "daos_nvme.conf";
/// What the engine records of its devices.
pub(super) const DEVICE_RECORDS: [&str; 2] = ["daos_slots.json", "daos_devices.json"];
/// Locked by the running engine.
pub(super) const ENGINE_LOCK: &str = ".engine.lock";
/// Marks a memory tier on a disk while its pages may differ from the disk's.
pub(super) const UNFLUSHED: &str = "unflushed";

/// Whether an entry belongs to a formatted system: a pool, a database, the superblock or the device list.
pub(super) fn is_of_a_system(name: &str) -> bool {
    matches!(name, "superblock" | "superblock.new" | NVME_CONF | "control_raft" | "daos_sys" | "NEWBORNS" | "ZOMBIES")
        || uuid::Uuid::parse_str(name).is_ok()
}
