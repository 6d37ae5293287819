//! URLs: Kubernetes' `url` library.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::budget::{EvalError, Meter};
use crate::value::map::{Key, Map};
use crate::value::opaque::Opaque;
use crate::value::url::{Part, Url, unescape};
use crate::value::{Outcome, Text, Value};

fn text<'v>(args: &'v [Value<'_>]) -> Result<&'v str, EvalError> {
    match args {
        [Value::String(text)] => Ok(text),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `url`
pub(crate) fn url<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    let url = Url::parse(text(args)?)
        .map_err(|why| EvalError::other(format!("URL parse error during conversion from string: {why}")))?;
    meter.allocate(url.path.len() + url.host.len() + url.opaque.len() + url.query.as_ref().map_or(0, String::len))?;
    Ok(Value::Opaque(Opaque::Url(Arc::new(url))))
}

/// `isURL`
pub(crate) fn is_url<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(Url::parse_request(text(args)?).is_ok()))
}

fn part<'a>(args: &[Value<'a>], meter: &mut Meter<'_>, part: impl Fn(&Url) -> &str) -> Outcome<'a> {
    let [Value::Opaque(Opaque::Url(url))] = args else { return Err(EvalError::no_such_overload()) };
    let text = part(url);
    meter.allocate(text.len())?;
    Ok(Value::string(text))
}

/// `getScheme`
pub(crate) fn scheme<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    part(args, meter, |url| &url.scheme)
}

/// `getHost`
pub(crate) fn host<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    part(args, meter, |url| &url.host)
}

/// `getHostname`
pub(crate) fn host_name<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    part(args, meter, |url| url.host_and_port().0)
}

/// `getPort`
pub(crate) fn port<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    part(args, meter, |url| url.host_and_port().1)
}

/// `getEscapedPath`
pub(crate) fn escaped_path<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    part(args, meter, |url| &url.path)
}

/// `getQuery`: all values of every key. Skips pairs that cannot be unescaped.
pub(crate) fn query<'a>(args: &[Value<'a>], meter: &mut Meter<'_>) -> Outcome<'a> {
    let [Value::Opaque(Opaque::Url(url))] = args else { return Err(EvalError::no_such_overload()) };
    let mut found: BTreeMap<String, Vec<Value<'a>>> = BTreeMap::new();
    for pair in url.query.iter().flat_map(|query| query.split('&')) {
        if pair.is_empty() || pair.contains(';') {
            continue;
        }
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        if let (Ok(key), Ok(value)) = (unescape(key, Part::Query), unescape(value, Part::Query)) {
            meter.allocate_values(2)?;
            meter.allocate(key.len() + value.len())?;
            found.entry(key).or_default().push(Value::from(value));
        }
    }
    Ok(Value::Map(Map::new(
        found.into_iter().map(|(key, values)| (Key::String(Text::Shared(key.into())), Value::list(values))),
    )))
}
