//! URLs, with a parser that behaves like Go's `net/url`.

use std::fmt::{self, Display, Formatter, Write};
use std::net::IpAddr;

use super::ip;

/// A URL with a scheme, or an absolute path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    pub(crate) scheme: String,
    /// The text after the scheme of a non-hierarchical URL, such as `mailto:x`.
    pub(crate) opaque: String,
    user: Option<String>,
    pub(crate) host: String,
    has_authority: bool,
    /// Escaped.
    pub(crate) path: String,
    pub(crate) query: Option<String>,
    fragment: Option<String>,
}

impl Url {
    /// Accepts the URLs that Go's `ParseRequestURI` accepts, and parses them as Go's `Parse` does.
    ///
    /// # Errors
    /// The URL is invalid. The message is Go's.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Self::parse_request(text)?;
        let (before, fragment) = text.split_once('#').unwrap_or((text, ""));
        let mut url = Self::read(before, Reader::Parse).map_err(|why| failed(before, &why))?;
        if !fragment.is_empty() {
            unescape(fragment, Part::Fragment).map_err(|why| failed(text, &why))?;
            url.fragment = Some(fragment.to_owned());
        }
        Ok(url)
    }

    /// Parses a URL as Go's `ParseRequestURI` does: without splitting off a fragment.
    pub(crate) fn parse_request(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err(failed(text, "empty url"));
        }
        Self::read(text, Reader::Request).map_err(|why| failed(text, &why))
    }

    fn read(text: &str, reader: Reader) -> Result<Self, String> {
        if text.bytes().any(|byte| byte < 0x20 || byte == 0x7f) {
            return Err("net/url: invalid control character in URL".into());
        }
        let (scheme, rest) = if text == "*" { ("", text) } else { split_scheme(text)? };
        let mut url = Self {
            scheme: scheme.to_ascii_lowercase(),
            opaque: String::new(),
            user: None,
            host: String::new(),
            has_authority: false,
            path: String::new(),
            query: None,
            fragment: None,
        };
        let (rest, query) = rest.split_once('?').map_or((rest, None), |(rest, query)| (rest, Some(query)));
        url.query = query.map(str::to_owned);
        if text == "*" {
            url.path = "*".to_owned();
            return Ok(url);
        }
        if !rest.starts_with('/') {
            if !url.scheme.is_empty() {
                rest.clone_into(&mut url.opaque);
                return Ok(url);
            }
            if reader == Reader::Request {
                return Err("invalid URI for request".into());
            }
        }
        let mut path = rest;
        let may_have_authority = !url.scheme.is_empty() || (reader == Reader::Parse && !rest.starts_with("///"));
        if let Some(after) = rest.strip_prefix("//").filter(|_| may_have_authority) {
            let (authority, rest) = after.split_at(after.find('/').unwrap_or(after.len()));
            url.read_authority(authority)?;
            path = rest;
        }
        unescape(path, Part::Path)?;
        url.path = escape_path(path);
        Ok(url)
    }

    fn read_authority(&mut self, authority: &str) -> Result<(), String> {
        self.has_authority = true;
        let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        if let Some(user) = user {
            let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:~!$&'()*+,;=%@".contains(&byte);
            if !user.bytes().all(allowed) {
                return Err("net/url: invalid userinfo".into());
            }
            unescape(user, Part::User)?;
            self.user = Some(user.to_owned());
        }
        self.host = read_host(&self.scheme, host)?;
        Ok(())
    }

    /// Splits host and port, and removes the host's brackets.
    pub(crate) fn host_and_port(&self) -> (&str, &str) {
        let (host, port) = match self.host.rsplit_once(':') {
            Some((host, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => (host, port),
            _ => (&*self.host, ""),
        };
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        (host, port)
    }
}

impl Display for Url {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        if !self.scheme.is_empty() {
            write!(formatter, "{}:", self.scheme)?;
        }
        formatter.write_str(&self.opaque)?;
        if self.has_authority && (!self.host.is_empty() || self.user.is_some() || !self.path.is_empty()) {
            formatter.write_str("//")?;
            if let Some(user) = &self.user {
                write!(formatter, "{user}@")?;
            }
            for character in self.host.chars() {
                write_host(formatter, character)?;
            }
        }
        formatter.write_str(&self.path)?;
        if let Some(query) = &self.query {
            write!(formatter, "?{query}")?;
        }
        self.fragment.as_ref().map_or(Ok(()), |fragment| write!(formatter, "#{fragment}"))
    }
}

/// Writes a character of a host, percent-encoded if necessary.
fn write_host(formatter: &mut Formatter<'_>, character: char) -> fmt::Result {
    let mut bytes = [0; 4];
    for byte in character.encode_utf8(&mut bytes).bytes() {
        if is_host_byte(byte) {
            write!(formatter, "{}", char::from(byte))?;
        } else {
            write!(formatter, "%{byte:02X}")?;
        }
    }
    Ok(())
}

/// The Go function to emulate: `Parse` or `ParseRequestURI`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Parse,
    Request,
}

fn failed(text: &str, why: &str) -> String {
    format!("parse {text:?}: {why}")
}

fn split_scheme(text: &str) -> Result<(&str, &str), String> {
    for (place, byte) in text.bytes().enumerate() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' => {}
            b'0'..=b'9' | b'+' | b'-' | b'.' if place > 0 => {}
            b':' if place == 0 => return Err("missing protocol scheme".into()),
            b':' => return Ok((&text[..place], &text[place + 1..])),
            _ => return Ok(("", text)),
        }
    }
    Ok(("", text))
}

fn read_host(scheme: &str, host: &str) -> Result<String, String> {
    let check_port = |port: &str| {
        let digits = port.strip_prefix(':');
        let valid = port.is_empty() || digits.is_some_and(|port| port.bytes().all(|digit| digit.is_ascii_digit()));
        if valid { Ok(()) } else { Err(format!("invalid port {port:?} after host")) }
    };
    match host.rfind('[') {
        Some(0) => {
            let end = host.rfind(']').ok_or_else(|| "missing ']' in host".to_owned())?;
            let (name, port) = (&host[1..end], &host[end + 1..]);
            check_port(port)?;
            let zone = name.find("%25").unwrap_or(name.len());
            let name = unescape(&name[..zone], Part::Host)? + &unescape(&name[zone..], Part::Zone)?;
            let address = name.split_once('%').map_or(&*name, |(address, _)| address);
            match address.parse() {
                Ok(IpAddr::V6(_)) if !name.ends_with('%') => Ok(format!("[{name}]{port}")),
                Ok(IpAddr::V4(_)) if address.len() == name.len() => Err("invalid IP-literal".into()),
                _ => Err(format!("invalid host: {}", ip::explain(&name))),
            }
        }
        Some(_) => Err("invalid IP-literal".into()),
        None => {
            // Schemes other than HTTP may have a list of hosts with ports.
            let colon = if matches!(scheme, "http" | "https") { host.find(':') } else { host.rfind(':') };
            check_port(&host[colon.unwrap_or(host.len())..])?;
            unescape(host, Part::Host)
        }
    }
}

/// The parts of a URL, which allow different bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    User,
    Host,
    Zone,
    Path,
    Query,
    Fragment,
}

/// Decodes `%xx`, and in queries `+` as a space.
pub(crate) fn unescape(text: &str, part: Part) -> Result<String, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(byte) = rest.bytes().next() {
        if byte == b'%' {
            let code = rest.get(1..3).filter(|code| code.bytes().all(|digit| digit.is_ascii_hexdigit()));
            let Some(code) = code else {
                let shown: String = rest.chars().take(3).collect();
                return Err(format!("invalid URL escape {shown:?}"));
            };
            let byte = u8::from_str_radix(code, 16).unwrap_or(b'%');
            if part == Part::Host && byte < 0x80 && code != "25" {
                return Err(format!("invalid URL escape {:?}", &rest[..3]));
            }
            if part == Part::Zone && code != "25" && byte != b' ' && byte < 0x80 && !is_host_byte(byte) {
                return Err(format!("invalid URL escape {:?}", &rest[..3]));
            }
            bytes.push(byte);
            rest = &rest[3..];
            continue;
        }
        if matches!(part, Part::Host | Part::Zone) && byte < 0x80 && !is_host_byte(byte) {
            return Err(format!("invalid character {:?} in host name", char::from(byte).to_string()));
        }
        let length = rest.chars().next().map_or(1, char::len_utf8);
        if part == Part::Query && byte == b'+' {
            bytes.push(b' ');
        } else {
            bytes.extend_from_slice(&rest.as_bytes()[..length]);
        }
        rest = &rest[length..];
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn is_host_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:[]<>\"".contains(&byte)
}

/// Escapes a path as Go does: a validly encoded path stays unchanged; any other is decoded and encoded again.
fn escape_path(path: &str) -> String {
    let valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~!$&'()*+,;=:@/[]%".contains(&byte);
    if path.bytes().all(valid) {
        return path.to_owned();
    }
    let plain = unescape(path, Part::Path).unwrap_or_default();
    let mut escaped = String::with_capacity(plain.len());
    for byte in plain.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            // Writing to a string does not fail.
            let _written = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}
