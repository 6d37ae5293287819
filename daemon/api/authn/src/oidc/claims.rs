//! Reads the claims of a token as Go does (github.com/coreos/go-oidc v2, verify.go).

use serde_json::{Number, Value};

use crate::jws::{Compact, member};

/// The unverified issuer that a token names. Google writes its own in two ways.
pub(super) fn issuer(token: &Compact<'_>) -> Option<String> {
    let issuer = match token.issuer() {
        Some(issuer) => issuer,
        None if token.signed.len() > UNVERIFIED_BYTES_MAX => return None,
        None => member(&read(token).ok()?, "iss").as_str()?.to_owned(),
    };
    Some(if issuer == "accounts.google.com" { format!("https://{issuer}") } else { issuer })
}

/// Parses the payload. The last of repeated names counts, and text that is not Unicode gets replacement characters.
pub(super) fn read(token: &Compact<'_>) -> Result<Value, &'static str> {
    let claims = token.payload().and_then(|payload| hanse_schema::json::parse(&payload).ok());
    claims.filter(Value::is_object).ok_or("the token's claims are malformed")
}

/// Checks the audience and the validity period, and returns the expiry time.
pub(super) fn expiry_ms(claims: &Value, audiences: &[String], now_ms: u64) -> Result<u64, &'static str> {
    if !strings(member(claims, "aud")).unwrap_or_default().iter().any(|audience| audiences.contains(audience)) {
        return Err("the token is for another audience");
    }
    let start = member(claims, "nbf");
    if !start.is_null() && time_ms(start).is_none_or(|start| start > now_ms.saturating_add(EARLY_MS_MAX)) {
        return Err("the token is not valid yet");
    }
    time_ms(member(claims, "exp")).filter(|end| now_ms < *end).ok_or("the token has expired, or has no expiry")
}

/// Reads seconds since 1970, from a number or from a string that holds one. Earlier times count as 1970.
fn time_ms(time: &Value) -> Option<u64> {
    let seconds = match time {
        Value::String(text) => text.parse::<Number>().ok()?.as_f64()?,
        number => number.as_f64()?,
    };
    let time = std::time::Duration::try_from_secs_f64(seconds.max(0.0)).ok()?;
    Some(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

/// Reads null, a string, or a list of strings. Null in a list is an empty string.
pub(super) fn strings(value: &Value) -> Option<Vec<String>> {
    let string = |item: &Value| if item.is_null() { Some(String::new()) } else { item.as_str().map(str::to_owned) };
    match value {
        Value::Null => Some(Vec::new()),
        Value::String(one) => Some(vec![one.clone()]),
        other => other.as_array()?.iter().map(string).collect(),
    }
}

/// Tolerated clock skew of an issuer whose clock is ahead.
const EARLY_MS_MAX: u64 = 60_000;
/// The largest token that is parsed whole before its signature is checked. Only one whose `iss` is repeated, or has another
/// case, needs that.
const UNVERIFIED_BYTES_MAX: usize = 64 * 1024;
