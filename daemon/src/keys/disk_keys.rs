//! The file `[disk] encryption_keys`: one key per line. The first key encrypts; all keys decrypt.

use ring::hmac;

/// The keys of one daemon's disk.
#[derive(Default)]
pub(crate) struct DiskKeys {
    /// The encrypting key; `None` if the first line is `none`.
    pub(crate) current: Option<hmac::Key>,
    pub(crate) former: Vec<hmac::Key>,
}

const KEY_BYTES: usize = 32;
const FORM: &str = "write what `openssl rand -hex 32` prints, one key in each line";

impl DiskKeys {
    /// Parses the file.
    ///
    /// # Errors
    /// The file has no key, or a line is not a key. The message gives the line's number but not its text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..);
        let mut lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let read = |(line, number): (&str, usize)| key(line).ok_or_else(|| format!("line {number} is no key: {FORM}"));
        let current = match lines.next().ok_or_else(|| format!("it holds no key: {FORM}"))? {
            ("none", _) => None,
            first => Some(read(first)?),
        };
        Ok(Self { current, former: lines.map(read).collect::<Result<_, _>>()? })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &hmac::Key> {
        self.current.iter().chain(&self.former)
    }
}

fn key(line: &str) -> Option<hmac::Key> {
    let digits: Vec<u8> = line.chars().map(|digit| u8::try_from(digit.to_digit(16)?).ok()).collect::<Option<_>>()?;
    let bytes: Vec<u8> = digits.chunks_exact(2).map(|pair| pair[0] << 4 | pair[1]).collect();
    (digits.len() == 2 * KEY_BYTES).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}
