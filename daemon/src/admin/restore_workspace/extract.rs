//! Takes one workspace out of the backup of a region. That needs the whole state of the backup in memory for a moment.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::path::Path;

use hanse_backup::head::{Head, Subject};
use hanse_backup::reader::Reader;
use hanse_backup::writer::Writer;
use hanse_base::id::ClusterId;
use hanse_store::home::{Home, Memory};
use hanse_store::state::State;

use super::RestoreOptions;
use crate::replica::restore;

/// The estimate of a state's memory: this multiple of its backup's size, and this much for each object.
const BYTES_PER_BYTE: u64 = 2;
const BYTES_PER_OBJECT: u64 = 1024;

/// Names the workspace to take.
pub(super) struct Request {
    /// Its path or id in the backup.
    source: String,
    /// The workspace at the destination, if that has lost its objects. It may have had another path in the backup.
    lost: Option<ClusterId>,
    memory: Memory,
}

impl Request {
    pub(super) fn new(home: &dyn Home, to: &str, options: &RestoreOptions) -> Self {
        let state = home.read_local();
        let lost = state.resolve(to).filter(|id| options.source.is_none() && state.is_content_lost(id));
        Self { source: options.source.as_deref().unwrap_or(to).to_owned(), lost, memory: home.memory() }
    }

    /// Replaces the backup of a region with that of the workspace. Leaves the backup of a workspace as it is. Blocks.
    ///
    /// # Errors
    /// The backup is damaged, too large, or lacks the workspace. The message says what to do.
    pub(super) fn extract(&self, file: &Path) -> Result<(), String> {
        let opened = File::open(file).map_err(|error| error.to_string())?;
        let file_bytes = opened.metadata().map_err(|error| error.to_string())?.len();
        let (_, head) = Reader::new(BufReader::new(opened)).map_err(|error| error.to_string())?;
        if head.subject != Subject::Region {
            return Ok(());
        }
        self.expect_room(file_bytes, head.objects)?;

        let (head, state) = restore::read(file, None).map_err(|error| error.to_string())?;
        let id = self.find(&head, &state)?;
        let path = state.tree().path_or_id(&id);
        let subject = Subject::Workspace { path, cluster: id.to_string(), recursive: false };
        let head = Head { subject, workspaces: 1, objects: state.saved_objects(&id), ..head };
        replace(file, &head, &state, id).map_err(|error| format!("{error}: free some space on the daemon's disk"))
    }

    /// Lets the state take half of the free memory at most.
    fn expect_room(&self, file_bytes: u64, objects: u64) -> Result<(), String> {
        let needed = file_bytes.saturating_mul(BYTES_PER_BYTE).saturating_add(objects.saturating_mul(BYTES_PER_OBJECT));
        if self.memory.limit.is_none_or(|limit| needed <= limit.saturating_sub(self.memory.used) / 2) {
            return Ok(());
        }
        Err(format!(
            "this daemon lacks the {} MiB of memory to read the backup of a region: restore it on another machine with `hansed \
             restore --drill`, and type `hanse backup workspace {}` there",
            needed >> 20,
            self.source
        ))
    }

    fn find(&self, head: &Head, state: &State) -> Result<ClusterId, String> {
        let (source, region) = (&self.source, &head.region);
        let Some(id) = self.lost.clone().or_else(|| state.resolve(source)) else {
            return Err(format!(
                "the backup of region {region} has no workspace {source}: name one with --workspace PATH, or take another backup"
            ));
        };

        if !state.has_objects_of(&id) {
            let home = state.home_of(&id).map(|home| format!(", which was in region {home} then")).unwrap_or_default();
            return Err(format!("the backup of region {region} has no objects of {source}{home}: take another backup"));
        }
        if state.cluster(&id).is_some() && state.is_content_lost(&id) {
            return Err(format!("{source} had lost its objects before this backup was taken: take an older one"));
        }
        Ok(id)
    }
}

fn replace(file: &Path, head: &Head, state: &State, id: ClusterId) -> io::Result<()> {
    let beside = file.with_extension("workspace");
    let mut writer = Writer::new(BufWriter::new(File::create(&beside)?), head)?;
    state.write_clusters(&[id], &mut writer)?;
    writer.finish()?.0.into_inner()?;
    fs::rename(beside, file)
}

#[cfg(test)]
mod tests {
    use hanse_store::home::Memory;

    use super::Request;

    #[test]
    fn a_backup_that_would_take_more_than_half_of_the_free_memory_is_not_read() {
        let memory = Memory { limit: Some(500 << 20), used: 100 << 20, ..Memory::default() };
        let request = Request { source: "root".to_owned(), lost: None, memory };
        assert_eq!(request.expect_room(100 << 20, 0), Ok(()));
        assert!(request.expect_room(100 << 20, 1).unwrap_err().contains("hansed restore --drill"));
    }
}
