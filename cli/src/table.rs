//! Tables as kubectl prints them: upper-case headers, columns aligned with three spaces between.

use hanse_schema::time::{Moment, Precision};

use crate::output::{Form, one_line};

const WIDTH: usize = 80;
const PADDED_CHARS_MAX: usize = 512;

/// Like [`render`], but drops the `optional` columns from a table wider than `WIDTH`, unless the output format is
/// `wide`.
pub(crate) fn fitted(form: Form, headers: &[&str], optional: &[&str], rows: &[Vec<String>]) -> String {
    narrowed(form, headers, &[], optional, rows)
}

/// Like [`fitted`], but shows the `wide` columns only in that output format.
pub(crate) fn narrowed(form: Form, headers: &[&str], wide: &[&str], optional: &[&str], rows: &[Vec<String>]) -> String {
    fn kept<T: Clone>(cells: &[T], headers: &[&str], dropped: &[&str]) -> Vec<T> {
        cells
            .iter()
            .zip(headers)
            .filter(|(_, header)| !dropped.contains(header))
            .map(|(cell, _)| cell.clone())
            .collect()
    }
    let without = |dropped: &[&str]| {
        render(
            &kept(headers, headers, dropped),
            &rows.iter().map(|row| kept(row, headers, dropped)).collect::<Vec<_>>(),
        )
    };
    if form == Form::Wide {
        return render(headers, rows);
    }
    let whole = without(wide);
    if whole.lines().all(|line| line.chars().count() <= WIDTH) { whole } else { without(&[wide, optional].concat()) }
}

/// Lays rows out under their headers. The last column is not padded. Each row is one line, even if its cells contain
/// line breaks.
pub(crate) fn render(headers: &[&str], rows: &[Vec<String>]) -> String {
    let rows: Vec<Vec<_>> = rows.iter().map(|row| row.iter().map(|cell| one_line(cell)).collect()).collect();
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count());
        cells.chain([headers[column].chars().count()]).max().unwrap_or(0)
    };
    // One long cell must not blow up all rows.
    let widths: Vec<usize> = (0..headers.len()).map(|column| width(column).min(PADDED_CHARS_MAX)).collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let padded: Vec<String> = cells.zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        format!("{}\n", padded.join("   ").trim_end())
    };
    let mut text = line(&mut headers.iter().copied());
    for row in &rows {
        text.push_str(&line(&mut row.iter().map(|cell| &**cell)));
    }
    text
}

/// Formats a duration as kubectl shows ages: `45s`, `12m`, `5h`, `3d`.
pub(crate) fn age(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Formats a byte count in the largest unit that gives at least 1: `17 B`, `1.5 MiB`.
pub(crate) fn bytes(amount: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if amount < 1024 {
        return format!("{amount} B");
    }
    // In tenths, rounded down, without a float.
    let (mut tenths, mut unit) = (u128::from(amount) * 10 / 1024, 0);
    while tenths >= 10_240 && unit + 1 < UNITS.len() {
        tenths /= 1024;
        unit += 1;
    }
    format!("{}.{} {}", tenths / 10, tenths % 10, UNITS[unit])
}

/// Formats a Unix time in milliseconds, in UTC: `2026-01-02T03:04:05Z`.
pub(crate) fn moment(ms: u64) -> String {
    let seconds = i64::try_from(ms / 1000).unwrap_or(i64::MAX);
    Moment::from_unix(seconds, 0).map_or_else(|| "-".to_owned(), |moment| moment.format(Precision::Seconds))
}

#[cfg(test)]
mod tests {
    use super::{age, bytes, moment, render};

    #[test]
    fn amounts_and_moments_are_read_by_people() {
        let cases = [(0, "0 B"), (1023, "1023 B"), (1024, "1.0 KiB"), (1_572_864, "1.5 MiB"), (1 << 41, "2.0 TiB")];
        for (amount, text) in cases {
            assert_eq!(bytes(amount), text);
        }
        assert_eq!((moment(1_700_000_000_123), moment(u64::MAX)), ("2023-11-14T22:13:20Z".to_owned(), "-".to_owned()));
    }

    #[test]
    fn columns_are_aligned_and_lines_have_no_trailing_space() {
        let rows = [
            vec!["a".to_owned(), "long cell".to_owned(), String::new()],
            vec!["äöü".to_owned(), "x".to_owned(), "y".to_owned()],
        ];
        assert_eq!(render(&["A", "B", "C"], &rows), "A     B           C\na     long cell\näöü   x           y\n");
    }

    #[test]
    fn ages_are_short() {
        let cases = [(999, "0s"), (119_000, "119s"), (120_000, "2m"), (7_200_000, "2h"), (172_800_000, "2d")];
        for (ms, text) in cases {
            assert_eq!(age(ms), text);
        }
    }
}
