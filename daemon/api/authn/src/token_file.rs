//! The static token file, in the format of kube-apiserver's `--token-auth-file`. Also accepts the variants that
//! spreadsheets save.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;

use hanse_schema::people::digits;
use ring::digest::SHA256;

use crate::config_file::{self, FileError};
use crate::external;
use crate::fingerprint::{self, Fingerprints};
use crate::user::User;

/// Begins a comment that names a token by its hash. `hansed restore` has taken that token from an old file, so it ends if
/// another region has another token for its user.
pub const UNCONFIRMED: &str = "# unconfirmed: ";

/// The token file's content. Only hashes are kept and compared, so the time of a look-up reveals nothing of a token.
#[derive(Default)]
pub struct TokenTable {
    users: HashMap<[u8; 32], Arc<User>>,
    names: BTreeSet<String>,
    /// The hashes that lines with [`UNCONFIRMED`] name.
    unconfirmed: Vec<[u8; 32]>,
}

impl TokenTable {
    /// Reads lines of the form `token,user,uid,"group1,group2"`; the groups are optional. Semicolons or tabs may separate the
    /// columns. Skips headings, empty rows and lines that begin with `#`. As upstream, the last line with a token counts.
    ///
    /// # Errors
    /// Names the first line that is not understood. The line itself is never shown: it holds a secret.
    pub fn parse(file: impl AsRef<[u8]>) -> Result<Self, FileError> {
        let rows = rows(file.as_ref())?;
        let text = config_file::text(file.as_ref())?;
        Ok(Self {
            names: rows.iter().map(|(_, user)| user.name.clone()).collect(),
            users: rows.into_iter().map(|(token, user)| (hash_of(&token), Arc::new(user))).collect(),
            unconfirmed: text.lines().filter_map(|line| written_hash(line.strip_prefix(UNCONFIRMED)?.trim())).collect(),
        })
    }

    /// Whether a user of this name has a token.
    pub fn has_name(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// The tokens of a name: each hash in hexadecimal, with its user.
    pub fn of_name(&self, name: &str) -> BTreeMap<String, Arc<User>> {
        let named = self.users.iter().filter(|(_, user)| user.name == name);
        named.map(|(hash, user)| (digits(hash), Arc::clone(user))).collect()
    }

    /// The user's name and the hash, in hexadecimal, of each token that is marked as [`UNCONFIRMED`].
    pub fn unconfirmed(&self) -> Vec<(String, String)> {
        self.unconfirmed.iter().filter_map(|hash| Some((self.users.get(hash)?.name.clone(), digits(hash)))).collect()
    }

    /// One fingerprint for all tokens of each user.
    pub(crate) fn fingerprints(&self) -> Fingerprints {
        let mut by_name = BTreeMap::<&str, BTreeSet<_>>::new();
        for (hash, user) in &self.users {
            by_name.entry(&user.name).or_default().insert((hash, &user.uid, BTreeSet::from_iter(&user.groups)));
        }
        by_name.iter().map(|(name, rows)| fingerprint::of("the token of", name, rows)).collect()
    }

    /// The hash and the user of a token.
    pub(crate) fn user(&self, token: &str) -> Option<([u8; 32], Arc<User>)> {
        let hash = digest(token);
        Some((hash, Arc::clone(self.users.get(&hash)?)))
    }
}

impl fmt::Debug for TokenTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenTable({} tokens)", self.users.len())
    }
}

/// The tokens of a file, each with its user.
///
/// # Errors
/// As [`TokenTable::parse`].
pub fn rows(file: &[u8]) -> Result<Vec<(String, User)>, FileError> {
    Ok(numbered_rows(file)?.into_iter().map(|(_, token, user)| (token, user)).collect())
}

fn numbered_rows(file: &[u8]) -> Result<Vec<(usize, String, User)>, FileError> {
    let mut rows = Vec::new();
    for (line, number) in config_file::text(file)?.lines().zip(1_usize..) {
        let row = row(line).map_err(|why| FileError(format!("line {number} {why}: write {FORM}")))?;
        rows.extend(row.map(|(token, user)| (number, token, user)));
        if rows.len() > TOKENS_MAX {
            return Err(FileError(format!("line {number} is past the limit of {TOKENS_MAX} tokens: remove some")));
        }
    }
    Ok(rows)
}

/// Returns the mistakes of a file that can be read all the same. They name lines and users, never tokens.
#[must_use]
pub fn mistakes(file: &[u8]) -> Vec<String> {
    let (mut mistakes, mut seen) = (Vec::new(), HashMap::new());
    for (number, token, User { name, groups, .. }) in numbered_rows(file).unwrap_or_default() {
        if groups.iter().chain([&name]).any(|name| name.contains(['“', '”', '„'])) {
            mistakes.push(format!("line {number} has curly quotes, which count as letters: use straight ones"));
        }
        if let Some((first, before)) = seen.insert(hash_of(&token), (number, name.clone())) {
            mistakes.push(format!(
                "lines {first} ({before:?}) and {number} ({name:?}) have the same token, and only the later one counts: remove one"
            ));
        }
    }
    mistakes
}

/// Returns the [`mistakes`] of a file, or a warning that it has no token.
#[must_use]
pub fn doubts(file: &[u8]) -> Vec<String> {
    if rows(file).is_ok_and(|rows| rows.is_empty()) { vec!["it has no token".to_owned()] } else { mistakes(file) }
}

/// Returns the file with hashes in place of its tokens, so that reading it does not allow logging in.
///
/// # Errors
/// As [`TokenTable::parse`].
pub fn hashed(file: &[u8]) -> Result<String, FileError> {
    let line = |(token, user): (String, User)| {
        let hash = digits(&hash_of(&token));
        let [name, uid, groups] = [user.name, user.uid, user.groups.join(",")].map(|cell| cell.replace('"', "\"\""));
        format!("{HASHED}{hash},\"{name}\",\"{uid}\",\"{groups}\"\n")
    };
    Ok(rows(file)?.into_iter().map(line).collect())
}

/// The comment line that marks a token, or its written hash, as [`UNCONFIRMED`].
#[must_use]
pub fn unconfirmed_line(token: &str) -> String {
    format!("{UNCONFIRMED}{HASHED}{}\n", digits(&hash_of(token)))
}

fn hash_of(cell: &str) -> [u8; 32] {
    written_hash(cell).unwrap_or_else(|| digest(cell))
}

fn written_hash(cell: &str) -> Option<[u8; 32]> {
    let digits = cell.strip_prefix(HASHED)?;
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

/// `None` for a line that names no user.
fn row(line: &str) -> Result<Option<(String, User)>, &'static str> {
    let start = line.trim_start().trim_start_matches('"');
    // Excel reads and writes `sep=;` as a first line.
    if start.starts_with('#') || start.strip_prefix("sep=").is_some_and(|rest| rest.len() <= 2) {
        return Ok(None);
    }
    if line.chars().all(|c| c.is_whitespace() || matches!(c, ',' | ';' | '"' | '\x1a')) {
        return Ok(None);
    }
    // Each line has its own separator: people append lines with commas to a file with semicolons.
    let separator = line.trim_start().chars().find(|c| matches!(c, ',' | ';' | '\t')).unwrap_or(',');
    let cells = cells(line, separator).filter(|cells| cells.len() >= 3).or_else(|| cells(line, ','));
    let cells = cells.ok_or("has a quote that is not closed, or text after a closing quote")?;
    if is_heading(&cells)? {
        return Ok(None);
    }
    let [token, name, uid, rest @ ..] = cells.as_slice() else { return Err("has fewer than three columns") };
    if token.is_empty() || name.is_empty() {
        return Err("has no token or no user");
    }
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) && written_hash(token).is_none() {
        return Err("has a token with a space or a character outside ASCII");
    }
    if token.contains("E+") && token.replace(',', ".").parse::<f64>().is_ok() {
        return Err("has a token that a spreadsheet has rounded as a number");
    }
    if rest.iter().skip(1).any(|cell| !cell.is_empty()) {
        return Err("has more than four columns (several groups stand in one pair of straight quotes)");
    }
    let groups = rest.iter().flat_map(|groups| groups.split(',')).map(|group| group.trim().to_owned());
    Ok(Some((token.clone(), external::user(name, uid, groups))))
}

/// A heading must never become a user whose token is the word "token".
fn is_heading(cells: &[String]) -> Result<bool, &'static str> {
    let column = |cell: &String| match &*cell.to_lowercase().replace([' ', '_', '-'], "") {
        "token" | "tokens" | "bearertoken" | "accesstoken" | "apitoken" => Some(0),
        "user" | "username" | "name" | "login" => Some(1),
        "uid" | "id" | "userid" | "useruid" => Some(2),
        "group" | "groups" | "groupnames" => Some(3),
        _ => None,
    };
    let named: Vec<(usize, usize)> =
        cells.iter().enumerate().filter_map(|(at, cell)| Some((at, column(cell)?))).collect();
    let names_token = named.iter().any(|(_, column)| *column == 0);
    if !(named.contains(&(0, 0)) || (names_token && named.len() > 1) || named == [(1, 1), (2, 2), (3, 3)]) {
        return Ok(false);
    }
    if named.iter().all(|(at, column)| at == column) {
        Ok(true)
    } else {
        Err("is a heading with the columns in another order")
    }
}

/// The cells of one line, without the spaces around them; `""` in quotes is a quote.
fn cells(line: &str, separator: char) -> Option<Vec<String>> {
    let mut cells = Vec::new();
    let mut characters = line.chars().peekable();
    let is_padding = |c: &char| c.is_whitespace() && *c != separator;
    loop {
        let mut cell = String::new();
        while characters.next_if(is_padding).is_some() {}
        if characters.next_if_eq(&'"').is_some() {
            loop {
                match characters.next()? {
                    '"' if characters.next_if_eq(&'"').is_none() => break,
                    other => cell.push(other),
                }
            }
            while characters.next_if(is_padding).is_some() {}
        } else {
            cell.extend(std::iter::from_fn(|| characters.next_if(|c| *c != separator)));
        }
        cells.push(cell.trim().to_owned());
        match characters.next() {
            None => return Some(cells),
            Some(next) if next == separator => {}
            Some(_) => return None,
        }
    }
}

fn digest(token: &str) -> [u8; 32] {
    let mut digest = [0; 32];
    digest.copy_from_slice(ring::digest::digest(&SHA256, token.as_bytes()).as_ref());
    digest
}

/// The prefix of a token's SHA-256 hash. It is unambiguous because no token contains a space.
const HASHED: &str = "sha256 ";
const FORM: &str = "TOKEN,USER,UID,\"GROUP1,GROUP2\", and begin other lines with #";
/// Maximum number of tokens. A joining daemon receives the file in one message.
const TOKENS_MAX: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::{TokenTable, hashed, rows};

    #[test]
    fn hashes_name_the_same_users_and_are_no_tokens() {
        let file = "hush;\"a \"\"b\"\", c\";;x,y\n";
        let hashes = hashed(file.as_bytes()).unwrap();
        let table = TokenTable::parse(&hashes).unwrap();
        assert_eq!(*table.user("hush").unwrap().1, rows(file.as_bytes()).unwrap()[0].1);
        assert!(!hashes.contains("hush") && table.user(hashes.split(',').next().unwrap()).is_none());
        assert_eq!(hashed(hashes.as_bytes()).unwrap(), hashes);
        assert!(rows(b"sha256 abcd,ann,1").is_err());
    }

    #[test]
    fn a_file_is_read_as_spreadsheets_save_it() {
        let plain = rows("abc,jörg,1,\"a,b\"\ndef,ann,\n".as_bytes()).unwrap();
        assert_eq!((&*plain[0].1.name, plain[0].1.groups.len(), &*plain[1].0), ("jörg", 3, "def"));
        for text in [
            "\u{feff}abc,jörg,1,\"a,b\"\r\ndef,ann,,\r\n,,,\r\n",
            "Token, User name, UID, Groups\r abc , jörg\u{a0}, 1 , \"a, b\" \rdef,ann,,,,",
            "sep=;\nToken;Benutzer;Nummer;Gruppen\nabc;jörg;1;a,b\n;;;\ndef,ann,",
            "\u{feff}\"# staff, 2026\"\t\t\nabc\tjörg\t1\t\"a,b\"\ndef\tann\t\t\n",
            "secret,user,uid,groups\n\"abc\";\"jörg\";\"1\";\"a,b\"\n\"def\";\"ann\";\"\"",
        ] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            for file in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(rows(&file).as_ref(), Ok(&plain), "{text}");
            }
        }
    }

    #[test]
    fn a_malformed_line_is_named_but_not_shown() {
        for (line, why) in [
            (&b"hush,user"[..], "fewer than three"),
            (b",ann,1", "no token"),
            (b"\thush\t1\tteam", "no token"),
            (b"hush,,1", "no user"),
            (b"hush,ann,1,a,b", "more than four"),
            (b"hush,\"ann,1", "not closed"),
            (b"hush,\"a\"x,1", "after a closing"),
            (b"hush hush,ann,1", "with a space"),
            (b"1.23457E+19,ann,1", "rounded"),
            (b"user,token,uid", "another order"),
            (b"hush,j\xf6rg,1", "save the file as UTF-8"),
        ] {
            let error = rows(&[b"\n", line].concat()).unwrap_err().to_string();
            assert!(error.starts_with("line 2 ") && error.contains(why) && !error.contains("hush"), "{error}");
        }
    }
}
