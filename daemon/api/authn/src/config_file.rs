//! Reads the files that an operator writes, as editors and spreadsheets save them.

pub mod kubeconfig;

use serde::de::DeserializeOwned;

use hanse_api_http::yaml;

/// The reason why a file is unusable, with advice on fixing it. Never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(pub String);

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
    // Concatenated files have byte-order marks in the middle.
    let text = decoded.replace('\u{feff}', "").replace("\r\n", "\n").replace('\r', "\n");
    match text.lines().position(|line| line.contains([char::REPLACEMENT_CHARACTER, '\0'])) {
        Some(index) => {
            Err(FileError(format!("line {} is neither UTF-8 nor UTF-16: save the file as UTF-8", index + 1)))
        }
        None => Ok(text),
    }
}

/// Reads a YAML or JSON document of a kind, without its `apiVersion` and `kind`. An error names the path of the field.
pub fn document<T: DeserializeOwned>(text: &str, kind: &str, versions: &[&str]) -> Result<T, FileError> {
    let read = yaml::to_json(text.as_bytes()).map_err(|problem| FileError(problem.to_string()))?;
    if let Some(complaint) = read.complaint() {
        return Err(FileError(complaint));
    }
    let mut value = read.value;
    drop_nulls(&mut value);
    let mut take =
        |field: &str| value.as_object_mut().and_then(|fields| fields.shift_remove(field)).unwrap_or_default();
    if take("kind") != kind || !versions.contains(&take("apiVersion").as_str().unwrap_or_default()) {
        let version = versions.first().unwrap_or(&"");
        return Err(FileError(format!("it is no {kind}: begin it with `apiVersion: {version}` and `kind: {kind}`")));
    }
    serde_path_to_error::deserialize(value).map_err(|error| FileError(error.to_string()))
}

/// As in Kubernetes, a key without a value is the same as no key. The YAML reader limits the depth.
fn drop_nulls(value: &mut serde_json::Value) {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(drop_nulls);
    }
    value.as_array_mut().into_iter().flatten().for_each(drop_nulls);
}
