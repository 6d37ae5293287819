//! Reads the files that an operator writes, as editors and spreadsheets save them.

/// Why a file cannot be used, and what to write instead. Never shows a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(pub(crate) String);

/// Decodes UTF-8 or UTF-16, with or without a byte-order mark. Every line of the result ends with a line feed alone.
///
/// # Errors
/// The file has another encoding: guessing it could change a user's name.
pub fn text(bytes: &[u8]) -> Result<String, FileError> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks(2).map(|pair| pair.try_into().map_or(0xfffd, unit));
        String::from_utf16_lossy(&units.collect::<Vec<_>>())
    };
    let decoded = match bytes {
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    // Files that were concatenated have marks in the middle.
    let text = decoded.replace('\u{feff}', "").replace("\r\n", "\n").replace('\r', "\n");
    match text.lines().position(|line| line.contains([char::REPLACEMENT_CHARACTER, '\0'])) {
        Some(index) => {
            Err(FileError(format!("line {} is neither UTF-8 nor UTF-16: save the file as UTF-8", index + 1)))
        }
        None => Ok(text),
    }
}
