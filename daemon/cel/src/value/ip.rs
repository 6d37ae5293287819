//! The parser of IP addresses, with the error messages of Go's `netip`.

use std::net::{IpAddr, Ipv4Addr};

use crate::budget::EvalError;

/// Parses an address. Rejects IPv4-mapped IPv6 addresses and zones, because a second spelling of an address could
/// bypass rules.
pub(crate) fn parse(text: &str) -> Result<IpAddr, EvalError> {
    if let Some((address, zone)) = text.split_once('%')
        && let Ok(IpAddr::V6(_)) = address.parse()
        && !zone.is_empty()
    {
        return Err(EvalError::other(format!("IP address {text:?} with zone value is not allowed")));
    }
    let address: IpAddr = text.parse().map_err(|_invalid| {
        let why = explain(text);
        EvalError::other(format!("IP Address {text:?} parse error during conversion from string: {why}"))
    })?;
    match address {
        IpAddr::V6(six) if six.to_ipv4_mapped().is_some() => {
            Err(EvalError::other(format!("IPv4-mapped IPv6 address {text:?} is not allowed")))
        }
        address => Ok(address),
    }
}

/// Returns the error message of Go's `netip` for an invalid address.
pub(super) fn explain(text: &str) -> String {
    let separator = text.bytes().find(|byte| matches!(byte, b'.' | b':' | b'%'));
    let (why, at) = match separator {
        Some(b'.') => explain_four(text),
        Some(b':') => explain_six(text),
        Some(_) => ("missing IPv6 address", ""),
        None => ("unable to parse IP", ""),
    };
    let at = if at.is_empty() { String::new() } else { format!(" (at {at:?})") };
    format!("ParseAddr({text:?}): {why}{at}")
}

fn explain_four(text: &str) -> (&'static str, &str) {
    let (mut fields, mut value, mut digits) = (0, 0_u32, 0);
    for (place, byte) in text.bytes().enumerate() {
        match byte {
            b'0'..=b'9' => {
                if digits == 1 && value == 0 {
                    return ("IPv4 field has octet with leading zero", "");
                }
                value = value * 10 + u32::from(byte - b'0');
                digits += 1;
                if value > 255 {
                    return ("IPv4 field has value >255", "");
                }
            }
            b'.' => {
                if digits == 0 || place + 1 == text.len() {
                    return ("IPv4 field must have at least one digit", &text[place..]);
                }
                if fields == 3 {
                    return ("IPv4 address too long", "");
                }
                fields += 1;
                (value, digits) = (0, 0);
            }
            _ => return ("unexpected character", text.get(place..).unwrap_or_default()),
        }
    }
    ("IPv4 address too short", "")
}

fn explain_six(text: &str) -> (&'static str, &str) {
    let (mut rest, zone) = text.split_once('%').map_or((text, None), |(rest, zone)| (rest, Some(zone)));
    if zone.is_some_and(str::is_empty) {
        return ("zone must be a non-empty string", "");
    }
    let (mut bytes, mut ellipsis) = (0, false);
    if let Some(after) = rest.strip_prefix("::") {
        (rest, ellipsis) = (after, true);
    }
    while bytes < 16 {
        let length = rest.bytes().take_while(u8::is_ascii_hexdigit).count();
        if length > 4 {
            return ("each group must have 4 or less digits", rest);
        }
        if length == 0 {
            return ("each colon-separated field must have at least one digit", rest);
        }
        if rest[length..].starts_with('.') {
            return match (ellipsis || bytes == 12, bytes + 4 > 16) {
                (false, _) => ("embedded IPv4 address must replace the final 2 fields of the address", rest),
                (_, true) => ("too many hex fields to fit an embedded IPv4 at the end of the address", rest),
                _ if rest.parse::<Ipv4Addr>().is_ok() => ("the :: must expand to at least one field of zeros", ""),
                _ => explain_four(rest),
            };
        }
        bytes += 2;
        rest = &rest[length..];
        if rest.is_empty() {
            break;
        }
        let Some(after) = rest.strip_prefix(':') else { return ("unexpected character, want colon", rest) };
        if after.is_empty() {
            return ("colon must be followed by more characters", rest);
        }
        rest = after;
        if let Some(after) = rest.strip_prefix(':') {
            if ellipsis {
                return ("multiple :: in address", rest);
            }
            (rest, ellipsis) = (after, true);
            if rest.is_empty() {
                break;
            }
        }
    }
    if !rest.is_empty() {
        return ("trailing garbage after address", rest);
    }
    if ellipsis { ("the :: must expand to at least one field of zeros", "") } else { ("address string too short", "") }
}
