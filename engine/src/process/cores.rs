//! CPU affinity of the service thread and the targets.
//!
//! An engine has those that its process may use, of its NUMA node if it has one: first one thread of each core, then their siblings.
//! Its memory follows, since the kernel takes a page from the node of the thread that touches it first.

use super::cli::core_count;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::path::Path;

/// The processors of an engine.
pub struct Cores {
    all: Vec<usize>,
    /// Where among them those begin that threads have for themselves; `None`: there are too few, and all share all.
    first: Option<usize>,
}

impl Cores {
    /// For so many threads, from the `first` of this machine's, or of a node's, on.
    pub fn find(node: Option<u32>, first: u32, threads: u32) -> Cores {
        let allowed = sched_getaffinity(None).unwrap_or_default();
        let allowed = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu));
        let all = in_order(Path::new("/sys/devices/system/cpu"), allowed, node);
        if let Some(node) = node.filter(|_| all.is_empty()) {
            tracing::warn!("pinned_numa_node: node {node} has no core for this engine, which runs on any; see lscpu");
        }
        // A quota may allow fewer.
        let fits = first.saturating_add(threads) <= core_count().min(all.len() as u32);
        Cores { all, first: fits.then_some(first as usize) }
    }

    /// Those of one of the threads.
    pub fn of_thread(&self, number: u32) -> Vec<usize> {
        match self.first {
            Some(first) => vec![self.all[first + number as usize]],
            None => self.all.clone(),
        }
    }
}

/// Keeps this thread on some processors, if there are any.
pub fn pin(cpus: &[usize]) {
    if cpus.is_empty() {
        return;
    }
    let mut set = CpuSet::new();
    cpus.iter().for_each(|cpu| set.set(*cpu));
    if let Err(error) = sched_setaffinity(None, &set) {
        tracing::warn!("the thread cannot be pinned to cores {cpus:?}: {error}");
    }
}

/// Those of some processors that are of a node, siblings last; `sysfs` has a directory for each.
fn in_order(sysfs: &Path, cpus: impl Iterator<Item = usize>, node: Option<u32>) -> Vec<usize> {
    let is_near = |cpu: &usize| node.is_none_or(|node| sysfs.join(format!("cpu{cpu}/node{node}")).exists());
    let mut cpus: Vec<usize> = cpus.filter(is_near).collect();
    cpus.sort_by_cached_key(|cpu| {
        let siblings = std::fs::read_to_string(sysfs.join(format!("cpu{cpu}/topology/thread_siblings_list")));
        siblings.is_ok_and(|list| list.split([',', '-', '\n']).next() != Some(&cpu.to_string()))
    });
    cpus
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: an engine stays on its node and within what it may use, and takes a core's second thread last.
    #[test]
    fn nodes_and_siblings() {
        let sysfs = tempfile::tempdir().unwrap();
        for (cpu, siblings) in ["0-1", "0-1", "2-3", "2-3", "4,6", "5", "4,6", "7"].into_iter().enumerate() {
            let folder = sysfs.path().join(format!("cpu{cpu}"));
            std::fs::create_dir_all(folder.join(format!("node{}", cpu / 4))).unwrap();
            std::fs::create_dir(folder.join("topology")).unwrap();
            std::fs::write(folder.join("topology/thread_siblings_list"), format!("{siblings}\n")).unwrap();
        }
        assert_eq!(in_order(sysfs.path(), 0..8, Some(0)), [0, 2, 1, 3]);
        assert_eq!(in_order(sysfs.path(), 0..8, Some(1)), [4, 5, 7, 6]);
        assert_eq!(in_order(sysfs.path(), 2..6, None), [2, 4, 5, 3]);
        assert!(in_order(sysfs.path(), 0..8, Some(2)).is_empty());
    }

    /// Aim: a thread has a core of its own only if all have.
    #[test]
    fn too_few_are_shared() {
        let (count, shared) = (core_count(), Cores::find(None, 1, core_count()));
        assert_eq!(shared.of_thread(0), shared.all);
        let last = Cores::find(None, count - 1, 1).of_thread(0);
        assert_eq!(last, [shared.all[count as usize - 1]]);
        pin(&last);
        assert_eq!(Cores::find(None, 0, 1).all, last);
    }
}
