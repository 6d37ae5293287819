//! Encryption at rest of whole log and snapshot files, below Raft. It is off until the operator configures a key. Each
//! daemon has its own keys; the messages between daemons do not change.
//!
//! ```text
//! "crypted1" | salt (32) | HMAC(key, "check" salt) (32) | content ⊕ ChaCha20 (RFC 8439) under HMAC(key, "file" salt)
//! ```
//! The stream cipher preserves byte positions, so a torn write looks as it does in a plain file, and the log's
//! checksums detect it. No position of a file is written twice under one key. The content is confidential but not
//! authenticated.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use chacha20::ChaCha20;
use chacha20::cipher::{KeyIvInit, StreamCipher, StreamCipherSeek};
use hanse_base::disk::{Disk, DiskFile, RealDisk};
use hanse_base::random::{Random, SystemRandom};
use ring::hmac;

use crate::config::Config;
use crate::keys::disk_keys::DiskKeys;

const MAGIC: &[u8; 8] = b"crypted1";
const SALT_BYTES: usize = 32;
const HEAD_BYTES: usize = 72;
/// The prefix of unencrypted log and snapshot files.
const PLAIN: &[u8] = b"hans";
/// The extension of a temporary file that will replace another.
const UNFINISHED: &str = "recrypt";
const COPY_BYTES: usize = 1 << 20;

/// A key file or a data file is unusable. No data was lost.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {source}", path = path.display())]
pub(crate) struct EncryptionError {
    path: PathBuf,
    source: io::Error,
}

/// The operating system's files, encrypted if there is a current key.
#[derive(Clone)]
pub(crate) struct EncryptedDisk(Arc<DiskKeys>);

/// An open file, with its derived key if it is encrypted.
struct OpenFile {
    file: Box<dyn DiskFile>,
    key: Option<hmac::Tag>,
    /// Whether it is under the current key, or unencrypted if there is none.
    is_current: bool,
}

struct EncryptedFile {
    disk: EncryptedDisk,
    path: PathBuf,
    opened: ArcSwap<OpenFile>,
    /// Held while the length changes.
    writing: Mutex<()>,
}

impl EncryptedDisk {
    /// Loads the keys that the configuration names.
    pub(crate) fn of(config: &Config) -> Result<Self, EncryptionError> {
        let read = |path| DiskKeys::parse(&std::fs::read_to_string(path)?).map_err(io::Error::other);
        let keys = config.encryption_keys.as_ref().map(|path| read(path).map_err(at(path))).transpose()?;
        Ok(Self(Arc::new(keys.unwrap_or_default())))
    }

    /// Lists the group's files that are not under the current key. Fails if the keys cannot open one of the files.
    pub(crate) fn outdated(&self, data: &Path) -> Result<Vec<PathBuf>, EncryptionError> {
        let mut outdated = Vec::new();
        for path in files(data)?.into_iter().filter(|path| !is_unfinished(path)) {
            match self.opened(&path) {
                Ok(file) => outdated.extend((!file.is_current).then_some(path)),
                // A running daemon has removed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(at(&path)(error)),
            }
        }
        Ok(outdated)
    }

    /// Rewrites all files of a stopped group under the current key. Resumes after a crash. Blocks.
    pub(crate) fn convert(&self, data: &Path) -> Result<(), EncryptionError> {
        let outdated = self.outdated(data)?;
        for path in files(data)?.iter().filter(|path| is_unfinished(path)) {
            RealDisk.remove(path).map_err(at(path))?;
        }
        for path in &outdated {
            self.opened(path).and_then(|old| self.rewrite(path, &old, old.length()?)).map_err(at(path))?;
        }
        if self.0.all().next().is_some() {
            tracing::info!(
                rewritten = outdated.len(),
                encrypted = self.0.current.is_some(),
                "no file needs a former key of the disk"
            );
        }
        Ok(())
    }

    /// Syncs the header before any content is written, so a longer file with a wrong header is damaged, not torn.
    fn created(&self, path: &Path) -> io::Result<OpenFile> {
        let file = RealDisk.create(path)?;
        let Some(key) = &self.0.current else { return Ok(OpenFile { file, key: None, is_current: true }) };
        let mut salt = [0; SALT_BYTES];
        SystemRandom.fill(&mut salt);
        file.append(&[MAGIC, &salt[..], derive(key, "check", &salt).as_ref()].concat())?;
        file.sync()?;
        Ok(OpenFile { file, key: Some(derive(key, "file", &salt)), is_current: true })
    }

    /// Rejects a file that it cannot decrypt: the log would mistake noise in its last file for a torn write, and
    /// truncate it.
    fn opened(&self, path: &Path) -> io::Result<OpenFile> {
        let (file, mut head) = (RealDisk.open(path)?, [0; HEAD_BYTES]);
        let length = usize::try_from(file.length()?).unwrap_or(usize::MAX);
        file.read_at(0, &mut head[..length.min(HEAD_BYTES)])?;
        let (salt, check) = head[MAGIC.len()..].split_at(SALT_BYTES);
        let fits = |key: &hmac::Key| length >= HEAD_BYTES && derive(key, "check", salt).as_ref() == check;
        if let Some(key) = self.0.all().find(|key| fits(key)) {
            return Ok(OpenFile {
                file,
                key: Some(derive(key, "file", salt)),
                is_current: self.0.current.as_ref().is_some_and(fits),
            });
        }
        if length > HEAD_BYTES && head.starts_with(MAGIC) {
            return Err(io::Error::other(
                "it is encrypted with a key that [disk] encryption_keys does not hold: add that key",
            ));
        }
        if length > HEAD_BYTES && !head.starts_with(PLAIN) && self.0.all().next().is_some() {
            return Err(io::Error::other("its first bytes are damaged: replace this daemon as one with a lost disk"));
        }
        Ok(OpenFile { file, key: None, is_current: self.0.current.is_none() })
    }

    /// Atomically replaces a file with its first `length` bytes, under a new salt.
    fn rewrite(&self, path: &Path, old: &OpenFile, length: u64) -> io::Result<OpenFile> {
        let beside = path.with_extension(UNFINISHED);
        let new = self.created(&beside)?;
        for position in (0..length).step_by(COPY_BYTES) {
            let mut part = vec![0; usize::try_from(length - position).unwrap_or(usize::MAX).min(COPY_BYTES)];
            old.read_at(position, &mut part)?;
            new.append(part)?;
        }
        new.file.sync()?;
        RealDisk.rename(&beside, path)?;
        RealDisk.sync_directory(path.parent().unwrap_or(path))?;
        Ok(new)
    }

    fn handle(&self, path: &Path, opened: OpenFile) -> Box<dyn DiskFile> {
        if opened.key.is_none() {
            return opened.file;
        }
        Box::new(EncryptedFile {
            disk: self.clone(),
            path: path.to_owned(),
            opened: ArcSwap::from_pointee(opened),
            writing: Mutex::default(),
        })
    }
}

impl OpenFile {
    fn start(&self) -> u64 {
        if self.key.is_some() { HEAD_BYTES as u64 } else { 0 }
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.length()?.saturating_sub(self.start()))
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_at(position.saturating_add(self.start()), buffer)?;
        self.mask(position, buffer)
    }

    fn append(&self, mut bytes: Vec<u8>) -> io::Result<()> {
        self.mask(self.length()?, &mut bytes)?;
        self.file.append(&bytes)
    }

    fn mask(&self, position: u64, bytes: &mut [u8]) -> io::Result<()> {
        let Some(key) = &self.key else { return Ok(()) };
        let mut cipher = ChaCha20::new(key.as_ref().into(), &[0; 12].into());
        let masked = cipher.try_seek(position).and_then(|()| cipher.try_apply_keystream(bytes));
        masked.map_err(|end| io::Error::other(format!("an encrypted file holds 256 GiB at most: {end}")))
    }
}

impl DiskFile for EncryptedFile {
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let _alone = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.opened.load().append(bytes.to_vec())
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.opened.load().read_at(position, buffer)
    }

    fn length(&self) -> io::Result<u64> {
        self.opened.load().length()
    }

    /// Copies the file, because the next append would otherwise reuse the key stream. The log truncates a file only at
    /// startup, under the name by which it opened it.
    fn truncate(&self, length: u64) -> io::Result<()> {
        let _alone = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        self.opened.store(Arc::new(self.disk.rewrite(&self.path, &self.opened.load(), length)?));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.opened.load().file.sync()
    }
}

impl Disk for EncryptedDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(self.handle(path, self.created(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(self.handle(path, self.opened(path)?))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        RealDisk.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.sync_directory(path)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(path)
    }
}

fn derive(key: &hmac::Key, purpose: &str, salt: &[u8]) -> hmac::Tag {
    hmac::sign(key, &[purpose.as_bytes(), salt].concat())
}

fn files(data: &Path) -> Result<Vec<PathBuf>, EncryptionError> {
    let directories =
        ["log", "snapshot"].into_iter().map(|name| data.join(name)).filter(|directory| directory.is_dir());
    Ok(directories
        .map(|directory| RealDisk.list(&directory).map_err(at(&directory)))
        .collect::<Result<Vec<_>, _>>()?
        .concat())
}

fn is_unfinished(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == UNFINISHED)
}

fn at(path: &Path) -> impl Fn(io::Error) -> EncryptionError {
    |source| EncryptionError { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use hanse_base::disk::Disk;
    use proptest::prelude::{ProptestConfig, any, prop, proptest};

    use super::{DiskKeys, EncryptedDisk, HEAD_BYTES, MAGIC};

    /// Each letter stands for a key.
    fn disk(keys: &str) -> EncryptedDisk {
        let lines: Vec<String> = keys.split(' ').map(|key| key.repeat(if key == "none" { 1 } else { 64 })).collect();
        EncryptedDisk(DiskKeys::parse(&lines.join("\r\n")).unwrap().into())
    }

    fn content(disk: &EncryptedDisk, path: &std::path::Path) -> std::io::Result<Vec<u8>> {
        let file = disk.open(path)?;
        let mut bytes = vec![0; file.length()?.try_into().unwrap()];
        file.read_at(0, &mut bytes).map(|()| bytes)
    }

    /// The sample was made with OpenSSL, by the description at the head of this file.
    #[test]
    fn the_first_version_is_read_and_a_damaged_head_is_refused() {
        let (sample, file) =
            (include_bytes!("../../../tests/samples/crypted1"), tempfile::NamedTempFile::new().unwrap());
        let read = |bytes: &[u8]| fs::write(&file, bytes).and_then(|()| content(&disk("b a"), file.path())).ok();
        assert_eq!(read(sample).unwrap(), b"hanselog".repeat(20));
        for position in MAGIC.len()..HEAD_BYTES {
            let mut damaged = sample.to_vec();
            damaged[position] ^= 1;
            assert_eq!(read(&damaged), None);
            damaged[..position].fill(0);
            assert_eq!(read(&damaged), None);
            assert_eq!(read(&sample[..position]).unwrap().len(), position, "a torn head is for the log to remove");
        }
    }

    #[test]
    fn files_are_encrypted_rotated_and_decrypted_also_after_a_crash() {
        let data = tempfile::tempdir().unwrap();
        let (path, plain) = (data.path().join("log/1.log"), b"hanselog".repeat(140_000));
        fs::create_dir(data.path().join("log")).unwrap();
        fs::write(&path, &plain).unwrap();
        for (keys, then, stranger) in [("a", "a", Some("none")), ("b a", "b", Some("a")), ("none b", "none", None)] {
            fs::write(path.with_extension("recrypt"), [7; 100]).unwrap();
            disk(keys).convert(data.path()).unwrap();
            assert!(stranger.is_none_or(|keys| disk(keys).convert(data.path()).is_err()));
            assert!(
                content(&disk(then), &path).unwrap() == plain
                    && (fs::read(&path).unwrap() == plain) == stranger.is_none()
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: prop::test_runner::RngSeed::Fixed(14), ..ProptestConfig::default() })]

        #[test]
        fn a_file_holds_what_was_appended_and_not_cut(steps in prop::collection::vec(any::<(Vec<u8>, bool)>(), 1..8), junk in ".{0,80}") {
            let directory = tempfile::tempdir().unwrap();
            let (disk, path, mut model) = (disk("a"), directory.path().join("f"), Vec::new());
            let file = disk.create(&path).unwrap();
            for (bytes, cuts) in steps {
                file.append(&bytes).unwrap();
                let mut tail = vec![0; bytes.len()];
                file.read_at(model.len() as u64, &mut tail).unwrap();
                assert_eq!(tail, bytes);
                model.extend(bytes);
                if cuts {
                    let before = fs::read(&path).unwrap();
                    model.truncate(model.len() / 2);
                    file.truncate(model.len() as u64).unwrap();
                    assert_ne!(fs::read(&path).unwrap()[..HEAD_BYTES], before[..HEAD_BYTES], "another key stream");
                }
                assert_eq!(content(&disk, &path).unwrap(), model);
            }
            assert!(DiskKeys::parse(&junk).is_err());
        }
    }
}
