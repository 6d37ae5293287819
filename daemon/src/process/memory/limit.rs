//! Finds the limit of this process's memory, and reads how much is free below the limits that it shares with others.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

use crate::process::threads::{self, STACK_BYTES};

/// The threads besides the workers that a resource limit must leave room for: Raft's, and those for blocking work.
const OTHER_THREADS: u64 = 4;
/// What the allocator maps beyond the memory in use, with the stacks of threads that live for a moment.
const SPARE_BYTES: u64 = 64 << 20;
/// The address space that the C library reserves for each thread, and about that of the program's code.
const RESERVED_BYTES: u64 = 64 << 20;

/// The most memory that the daemon may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limit {
    /// The amount.
    pub(crate) bytes: u64,
    /// What sets it.
    pub(crate) source: &'static str,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MiB, set by {}", self.bytes >> 20, self.source)
    }
}

impl Limit {
    /// The least of all limits of this process.
    pub(crate) fn find(configured: Option<u64>) -> Self {
        let system = rustix::system::sysinfo();
        let machine = u64::try_from(u128::from(system.totalram) * u128::from(system.mem_unit)).unwrap_or(u64::MAX);
        let count = threads::workers() as u64 + OTHER_THREADS;
        let unused = count * STACK_BYTES as u64 + SPARE_BYTES;
        let rlimit = |resource, mapped| getrlimit(resource).current.map(|bytes| heap_within(bytes, mapped));
        let others = [
            (configured, "memory_mb"),
            (Cgroup::of_process().iter().map(|cgroup| cgroup.limit).min(), "the cgroup"),
            (rlimit(Resource::Data, unused), "RLIMIT_DATA, less stacks and spare mappings"),
            (rlimit(Resource::As, unused + (count + 1) * RESERVED_BYTES), "RLIMIT_AS, less reserved address space"),
        ];
        let others = others.into_iter().filter_map(|(bytes, source)| Some(Self { bytes: bytes?, source }));
        let machine = Self { bytes: machine, source: "the machine's memory" };
        others.fold(machine, |least, limit| if limit.bytes < least.bytes { limit } else { least })
    }
}

/// The part of a resource limit that is left for the heap. Such a limit counts mappings, whether they are used or not.
fn heap_within(limit: u64, mapped: u64) -> u64 {
    limit.saturating_sub(mapped).max(limit / 4)
}

/// A control group that includes this process and limits its memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cgroup {
    directory: PathBuf,
    limit: u64,
}

impl Cgroup {
    /// The process's own cgroup and its ancestors, as far as they have a limit.
    pub(super) fn of_process() -> Vec<Self> {
        Self::listed(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new("/sys/fs/cgroup"))
    }

    /// A container may see its own cgroup at the mount point, and none of the directories that `listing` names.
    fn listed(listing: &str, mount: &Path) -> Vec<Self> {
        let mut found = Vec::new();
        for (controllers, path) in listing.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
            let (top, files) = match controllers {
                "" => (mount.to_owned(), &["memory.max", "memory.high"][..]),
                _ if controllers.split(',').any(|name| name == "memory") => {
                    (mount.join(controllers), &["memory.limit_in_bytes"][..])
                }
                _ => continue,
            };
            for directory in Path::new(path.trim_start_matches('/')).ancestors().map(|path| top.join(path)) {
                let read = |file: &&str| fs::read_to_string(directory.join(file)).ok()?.trim().parse::<u64>().ok();
                // Version 1 shows a number near 2^63 where version 2 shows `max`.
                let limit = files.iter().filter_map(read).min().filter(|limit| *limit < 1 << 62);
                found.extend(limit.map(|limit| Self { directory, limit }));
            }
        }
        found
    }

    /// The limit, less what the cgroup's processes hold. The kernel can reclaim cached files, so they count as free.
    pub(super) fn free(&self) -> Option<u64> {
        let stat = fs::read_to_string(self.directory.join("memory.stat")).ok()?;
        let held = ["anon", "shmem", "sock", "slab_unreclaimable", "kernel_stack", "pagetables"];
        let names = if field(&stat, "anon").is_some() { &held[..] } else { &["total_rss", "total_shmem"][..] };
        Some(self.limit.saturating_sub(names.iter().filter_map(|name| field(&stat, name)).sum()))
    }
}

/// The bytes in a line such as `anon 4096` or `RssAnon:  4 kB`.
pub(super) fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| word.trim_end_matches(':') == name)?;
        let number: u64 = words.next()?.parse().ok()?;
        number.checked_mul(if words.next() == Some("kB") { 1024 } else { 1 })
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Cgroup, Limit, field, heap_within};

    /// The limit and the free bytes of each cgroup.
    fn found(listing: &str, files: &[(&str, &str)]) -> Vec<(u64, Option<u64>)> {
        let mount = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = mount.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Cgroup::listed(listing, mount.path()).iter().map(|cgroup| (cgroup.limit, cgroup.free())).collect()
    }

    #[test]
    fn the_own_cgroup_and_its_ancestors_limit() {
        let files = [
            ("a/b/c/memory.max", "max\n"),
            ("a/b/memory.max", "900\n"),
            ("a/b/memory.high", "700\n"),
            ("a/b/memory.stat", "anon 100\nfile 500\nanon_thp 50\nsock 20\n"),
            ("a/memory.max", "800\n"),
            ("other/memory.max", "1\n"),
        ];
        assert_eq!(found("0::/a/b/c\n", &files), [(700, Some(580)), (800, None)]);
    }

    #[test]
    fn version_1_is_read_also_in_a_container() {
        let listing = "5:cpu,cpuacct:/x\n4:memory:/docker/1\n0::/\n";
        let files = [("memory/memory.limit_in_bytes", "600\n"), ("memory/memory.stat", "rss 1\ntotal_rss 200\n")];
        assert_eq!(found(listing, &files), [(600, Some(400))]);
        assert!(found(listing, &[("memory/memory.limit_in_bytes", "9223372036854771712\n")]).is_empty());
    }

    #[test]
    fn the_least_limit_counts() {
        assert_eq!(Limit::find(Some(1 << 20)).to_string(), "1 MiB, set by memory_mb");
        assert_ne!(Limit::find(Some(u64::MAX)).source, "memory_mb");
        assert_eq!((heap_within(512, 96), heap_within(512, 544)), (416, 128));
    }

    #[test]
    fn fields_are_read_with_their_unit() {
        let status = "Name:\thansed\nRssAnon:\t    2 kB\nThreads:\t7\n";
        assert_eq!(["RssAnon", "Threads", "Rss"].map(|name| field(status, name)), [Some(2048), Some(7), None]);
    }
}
