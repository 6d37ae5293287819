//! The device authorization grant (RFC 8628): the user types a code into a browser on any machine.

use std::time::{Duration, Instant};

use hanse_agent::invitation::secret;
use serde::Deserialize;
use serde_json::Value;

use super::issuer::{Issuer, IssuerError};
use super::say;
use super::tokens::{Tokens, now_s};

const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The default interval, and its growth after `slow_down` (section 3.5).
const INTERVAL_S: u64 = 5;
/// A longer life of the code counts as this one.
const LIFE_S_MAX: u64 = 30 * 60;
const EXPIRED: &str = "the code has expired: type the command again";

/// The response of the device authorization endpoint.
#[derive(Deserialize)]
struct DeviceCode {
    device_code: String,
    user_code: String,
    verification_uri: String,
    expires_in: u64,
    interval: Option<u64>,
}

pub(super) fn log_in(issuer: &Issuer) -> Result<Tokens, String> {
    let endpoint = issuer.endpoints.device_authorization_endpoint.as_ref();
    let endpoint = endpoint.ok_or("the issuer offers no device codes: give --method browser")?;
    // Keycloak demands PKCE here too, if the client has it switched on. Other issuers ignore it.
    let verifier = secret();
    let response = issuer.post(endpoint, issuer.parameters(&verifier, &[]));
    let response = response.map_err(|error| format!("{error}: try --method browser"))?;
    let code = DeviceCode::deserialize(response).or(Err(format!("{endpoint} gives no device code")))?;
    say(&format!("Log in at {}: in any browser, visit", issuer.registration.url));
    say(&format!("  {}", code.verification_uri));
    say(&format!("and type the code {}", code.user_code));
    let end = Instant::now() + Duration::from_secs(code.expires_in.min(LIFE_S_MAX));
    let wait = |seconds| {
        std::thread::sleep(Duration::from_secs(seconds).min(end.saturating_duration_since(Instant::now())));
        Instant::now() < end
    };
    let fields = [("grant_type", GRANT_TYPE), ("device_code", &code.device_code), ("code_verifier", &verifier)];
    let response = poll(code.interval, wait, || issuer.grant(&fields))?;
    Tokens::read(&response, &issuer.registration, None, now_s())
}

/// Asks until the user has decided. `wait` takes seconds, and returns whether the code is still valid.
fn poll(
    interval_s: Option<u64>,
    mut wait: impl FnMut(u64) -> bool,
    mut ask: impl FnMut() -> Result<Value, IssuerError>,
) -> Result<Value, String> {
    let mut interval_s = interval_s.unwrap_or(INTERVAL_S).clamp(1, LIFE_S_MAX);
    while wait(interval_s) {
        let error = match ask() {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        match &error {
            IssuerError::Refused { code, .. } => match &**code {
                "authorization_pending" => {}
                "slow_down" => interval_s += INTERVAL_S,
                "expired_token" => break,
                _ => return Err(error.to_string()),
            },
            IssuerError::Unavailable(why) => {
                say(&format!("Warning: {why}"));
                interval_s *= 2;
            }
        }
    }
    Err(EXPIRED.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::{EXPIRED, IssuerError};

    /// The pauses and the result of polling with a code that lives 60 s. The last response repeats.
    fn polled(interval_s: Option<u64>, responses: &[&str]) -> (Vec<u64>, Result<Value, String>) {
        let mut responses = responses.iter().chain(responses.last().into_iter().cycle());
        let mut pauses = Vec::new();
        let wait = |seconds| {
            pauses.push(seconds);
            pauses.iter().sum::<u64>() < 60
        };
        let result = super::poll(interval_s, wait, || match *responses.next().unwrap() {
            "granted" => Ok(Value::Null),
            "down" => Err(IssuerError::Unavailable("down".to_owned())),
            code => Err(IssuerError::Refused { code: code.to_owned(), description: String::new() }),
        });
        (pauses, result)
    }

    #[test]
    fn polling_slows_down_for_good_and_ends_with_the_code() {
        let responses = ["authorization_pending", "slow_down", "authorization_pending", "down", "granted"];
        assert_eq!(polled(Some(0), &responses), (vec![1, 1, 6, 6, 12], Ok(Value::Null)));
        assert_eq!(polled(None, &["authorization_pending"]), (vec![5; 12], Err(EXPIRED.to_owned())));
        assert_eq!(polled(None, &["expired_token"]), (vec![5], Err(EXPIRED.to_owned())));
        assert!(polled(None, &["access_denied"]).1.unwrap_err().contains("access_denied"));
    }
}
