//! Replaces daemon ids with names in messages: Raft and the links use ids, people use names.

use hanse_base::id::DaemonId;

/// Replaces each `daemon <number>` in the text with that daemon's name, if it is known.
pub(crate) fn with_names<'a>(text: &str, name_of: impl Fn(DaemonId) -> Option<&'a str>) -> String {
    let mut chunks = text.split("daemon ");
    let first = chunks.next().unwrap_or_default().to_owned();
    chunks.fold(first, |named, chunk| {
        let (digits, rest) = chunk.split_at(chunk.find(|c: char| !c.is_ascii_digit()).unwrap_or(chunk.len()));
        match digits.parse().ok().and_then(|number| name_of(DaemonId(number))) {
            Some(name) => named + name + rest,
            None => named + "daemon " + chunk,
        }
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn whole_numbers_of_known_daemons_are_replaced() {
        let named =
            super::with_names("daemon 7: ask daemon 78, the daemon of daemon 7", |id| (id.0 == 7).then_some("eu-1"));
        assert_eq!(named, "eu-1: ask daemon 78, the daemon of eu-1");
    }
}
