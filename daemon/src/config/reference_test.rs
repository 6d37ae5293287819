//! `docs/reference/configuration.md` has exactly the keys that the parser has, with their real defaults.

use std::collections::BTreeSet;
use std::path::Path;

use toml::Table;

use super::{Config, ConfigError};

const PAGE: &str = include_str!("../../../docs/reference/configuration.md");
const EXAMPLE: &str = include_str!("../../../systemd/hansed.toml");

/// The example, with one key set to a value, or left out.
fn with(section: &str, key: &str, value: Option<&str>) -> Result<Config, ConfigError> {
    let mut file: Table = format!("{EXAMPLE}[audit]\npolicy = 'p'\nfile = 'f'").parse().unwrap();
    let table = match section {
        "" => &mut file,
        "member" => file[section][0].as_table_mut().unwrap(),
        _ => file.entry(section).or_insert(Table::new().into()).as_table_mut().unwrap(),
    };
    table.remove(key);
    table.extend(value.into_iter().flat_map(|value| format!("{key} = {value}").parse::<Table>().unwrap()));
    Config::parse(&file.to_string(), Path::new("hansed.toml"))
}

#[test]
fn the_page_has_every_key_with_its_default() {
    let sections: Vec<_> = PAGE
        .split("\n## ")
        .map(|text| (text.strip_prefix('`').map_or("", |head| head.split('`').next().unwrap()), text))
        .collect();
    let names = sections.iter().map(|(head, _)| head.trim_matches(['[', ']']));
    for (section, (_, text)) in names.clone().zip(&sections) {
        let mut listed: BTreeSet<_> = names.clone().skip(1).filter(|_| section.is_empty()).collect();
        for row in text.lines().filter(|line| line.starts_with("| `")) {
            let cells: Vec<_> = row.split('|').map(str::trim).collect();
            let (key, default) = (cells[1].trim_matches('`'), cells[3]);
            listed.insert(key);
            let without = with(section, key, None);
            assert_eq!(
                without.as_ref().is_err_and(|error| error.why.contains("missing field")),
                default == "required",
                "{row}"
            );
            if default.starts_with('`') {
                assert_eq!(with(section, key, Some(default.trim_matches('`'))).unwrap(), without.unwrap(), "{row}");
            }
        }
        let refusal = with(section, "unknown", Some("1")).unwrap_err().why;
        assert_eq!(listed, refusal.split('`').skip(3).step_by(2).collect(), "[{section}]");
    }
}
