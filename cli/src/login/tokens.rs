//! The tokens of a login, and the times at which they are due.
//!
//! The ID token's signature is not checked here: it comes from the issuer over TLS (OpenID Connect Core 1.0, 3.1.3.7),
//! and the daemons check it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hanse_schema::value::{text, texts};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::issuer::Registration;

/// A token is renewed a quarter of its life before its end, and at most this long before.
const MARGIN_S_MAX: i64 = 60;
/// A longer life counts as this one.
const LIFE_S_MAX: i64 = 366 * 86_400;

/// Times are seconds since 1970 by this machine's clock.
#[derive(Serialize, Deserialize)]
pub(super) struct Tokens {
    pub(super) id_token: String,
    pub(super) refresh_token: Option<String>,
    pub(super) subject: String,
    pub(super) renew_s: i64,
    pub(super) end_s: i64,
}

impl Tokens {
    /// Reads a response of the token endpoint. `nonce` is the one that the ID token must have.
    pub(super) fn read(response: &Value, of: &Registration, nonce: Option<&str>, now_s: i64) -> Result<Self, String> {
        let id_token = text(&response["id_token"]);
        let claims = claims(id_token).ok_or("the issuer's response has no ID token")?;
        let is_for_client = claims["aud"] == of.client_id || texts(&claims["aud"]).contains(&of.client_id);
        if claims["iss"] != of.url || !is_for_client || nonce.is_some_and(|nonce| claims["nonce"] != nonce) {
            return Err("the issuer's ID token is of another issuer, client or login".to_owned());
        }
        let exp = seconds(&claims["exp"]).ok_or("the issuer's ID token has no expiry")?;
        // This machine's clock may be wrong, and some issuers date a token back. The shorter life is safe in both cases.
        let lives = [seconds(&claims["iat"]), Some(now_s)].into_iter().flatten().map(|from| exp.saturating_sub(from));
        let life = lives.filter(|life| *life > 0).min().ok_or("the issuer's ID token has expired")?.min(LIFE_S_MAX);
        Ok(Self {
            id_token: id_token.to_owned(),
            refresh_token: refresh_token(response),
            subject: text(&claims["sub"]).to_owned(),
            renew_s: now_s + life - (life / 4).min(MARGIN_S_MAX),
            end_s: now_s + life,
        })
    }
}

pub(super) fn refresh_token(response: &Value) -> Option<String> {
    response["refresh_token"].as_str().filter(|token| !token.is_empty()).map(str::to_owned)
}

pub(super) fn now_s() -> i64 {
    Timestamp::now().as_second()
}

fn claims(token: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// A time of a token may have a fraction.
fn seconds(time: &Value) -> Option<i64> {
    std::time::Duration::try_from_secs_f64(time.as_f64()?).ok()?.as_secs().try_into().ok()
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use serde_json::{Value, json};

    use super::{LIFE_S_MAX, Tokens, URL_SAFE_NO_PAD};

    fn due(field: &str, value: Value, now_s: i64) -> Option<(i64, i64)> {
        let mut claims = json!({"iss": "i", "aud": ["x", "c"], "nonce": "n", "iat": 1000, "exp": 1600});
        claims[field] = value;
        let response = json!({"id_token": format!("h.{}.s", URL_SAFE_NO_PAD.encode(claims.to_string()))});
        let registration = serde_json::from_value(json!({"url": "i", "clientID": "c", "scopes": []})).unwrap();
        let tokens = Tokens::read(&response, &registration, Some("n"), now_s).ok()?;
        Some((tokens.renew_s - now_s, tokens.end_s - now_s))
    }

    #[test]
    fn a_token_is_renewed_before_its_end_whatever_the_clocks_say() {
        for now_s in [0, 1000, 9000] {
            assert_eq!(due("aud", json!("c"), now_s), Some((540, 600)));
        }
        assert_eq!(due("iat", json!(700), 1000), Some((540, 600)));
        assert_eq!(due("exp", json!(1020.5), 1000), Some((15, 20)));
        assert_eq!(due("exp", json!(1e18), 1000), Some((LIFE_S_MAX - 60, LIFE_S_MAX)));
    }

    #[test]
    fn a_token_of_another_issuer_client_or_login_is_refused() {
        for field in ["iss", "aud", "nonce", "exp"] {
            assert_eq!([due(field, json!("other"), 1000), due(field, Value::Null, 1000)], [None; 2], "{field}");
        }
    }
}
