//! A user of the machine, as whom root can test files.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Account {
    name: String,
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
}

impl Account {
    /// The user of this name or number in `/etc/passwd`, with its groups in `/etc/group`.
    pub(crate) fn named(user: &str) -> Option<Self> {
        let [users, groups] = ["/etc/passwd", "/etc/group"].map(|path| fs::read_to_string(path).unwrap_or_default());
        Self::find(user, &users, &groups)
    }

    /// The owner of a directory, or else of its parent. `None` if root owns both.
    pub(crate) fn owning(directory: &Path) -> Option<Self> {
        let owners = directory.ancestors().take(2).filter_map(|path| fs::metadata(path).ok());
        let (uid, gid) = owners.map(|found| (found.uid(), found.gid())).find(|(uid, _)| *uid != 0)?;
        Some(Self::named(&uid.to_string()).unwrap_or_else(|| Self {
            name: uid.to_string(),
            uid,
            gid,
            groups: Vec::new(),
        }))
    }

    fn find(user: &str, users: &str, groups: &str) -> Option<Self> {
        let mut users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let own = users.find(|fields| fields.len() > 3 && (fields[0] == user || fields[2] == user))?;
        let groups = groups.lines().filter_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
            [_, _, gid, members] if members.split(',').any(|member| member == own[0]) => gid.parse().ok(),
            _ => None,
        });
        let groups = groups.collect();
        Some(Self { name: own[0].to_owned(), uid: own[2].parse().ok()?, gid: own[3].parse().ok()?, groups })
    }

    /// Runs `work` with this user's rights. On Linux each thread has its own, so the caller keeps its rights.
    ///
    /// # Errors
    /// The caller is not root.
    pub(crate) fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        let as_user = || -> io::Result<T> {
            set_thread_groups(&Vec::from_iter(self.groups.iter().copied().map(Gid::from_raw)))?;
            set_thread_res_gid(gid, gid, gid)?;
            set_thread_res_uid(uid, uid, uid)?;
            Ok(work())
        };
        std::thread::scope(|scope| scope.spawn(as_user).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::Account;

    #[test]
    fn a_user_is_found_by_name_or_number_with_its_groups() {
        let users = "+\nroot:x:0:0::/:/bin/sh\nhanse:x:998:997::/:/bin/false\n";
        let find = |user: &str| Account::find(user, users, "ssl-cert:x:110:www,hanse\nadm:x:4:hansel\n");
        assert_eq!(find("hanse"), Some(Account { name: "hanse".to_owned(), uid: 998, gid: 997, groups: vec![110] }));
        assert_eq!((find("998"), find("997")), (find("hanse"), None));
    }
}
