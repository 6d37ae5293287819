//! A human-readable diff of two schemas.

use hanse_schema::value::{items, text};
use serde_json::{Map, Value};

const LINES_MAX: usize = 20;

/// Returns one line for each field that is added (`+`), removed (`-`) or changed (`~`) in the `spec` of an
/// APIResourceSchema.
pub(super) fn lines(old: &Value, new: &Value) -> Vec<String> {
    let [old, new] = [old, new].map(|spec| {
        let versions =
            items(&spec["versions"]).iter().map(|version| (text(&version["name"]).to_owned(), version.clone()));
        let others = spec.as_object().cloned().unwrap_or_default().into_iter().filter(|(field, _)| field != "versions");
        Value::from(others.chain(versions).collect::<Map<_, _>>())
    });
    let mut lines = Vec::new();
    compare("", &old, &new, &mut lines);
    if let more @ 1.. = lines.len().saturating_sub(LINES_MAX) {
        lines.splice(LINES_MAX.., [format!("    and {more} more")]);
    }
    lines
}

fn compare(path: &str, old: &Value, new: &Value, lines: &mut Vec<String>) {
    let sign = match (old, new) {
        _ if old == new => return,
        (Value::Object(before), Value::Object(after)) => {
            for field in before.keys().chain(after.keys().filter(|field| !before.contains_key(*field))) {
                compare(&format!("{path}.{field}"), &old[field], &new[field], lines);
            }
            return;
        }
        (Value::Null, _) => '+',
        (_, Value::Null) => '-',
        _ => '~',
    };
    lines.push(format!(
        "    {sign} {}",
        path.replace(".schema.properties.", ": ").replace(".properties.", ".").trim_start_matches('.')
    ));
}
