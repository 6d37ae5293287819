//! Ranges of IP addresses: Kubernetes' `cidr` library.

use crate::budget::{EvalError, Meter};
use crate::value::cidr::Cidr;
use crate::value::ip;
use crate::value::opaque::Opaque;
use crate::value::{Outcome, Value};

/// `cidr`
pub(crate) fn cidr<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::String(text)] => Ok(Value::Opaque(Opaque::Cidr(Cidr::parse(text)?))),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `isCIDR`
pub(crate) fn is_cidr<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::String(text)] => Ok(Value::Bool(Cidr::parse(text).is_ok())),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `containsIP`
pub(crate) fn contains_ip<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::Opaque(Opaque::Cidr(range)), Value::Opaque(Opaque::Ip(address))] => {
            Ok(Value::Bool(range.contains(*address)))
        }
        [Value::Opaque(Opaque::Cidr(range)), Value::String(text)] => {
            let address = ip::parse(text).map_err(|_invalid| EvalError::no_such_overload())?;
            Ok(Value::Bool(range.contains(address)))
        }
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `containsCIDR`
pub(crate) fn contains_cidr<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    let (range, other) = match args {
        [Value::Opaque(Opaque::Cidr(range)), Value::Opaque(Opaque::Cidr(other))] => (range, *other),
        [Value::Opaque(Opaque::Cidr(range)), Value::String(text)] => (range, Cidr::parse(text)?),
        _ => return Err(EvalError::no_such_overload()),
    };
    Ok(Value::Bool(range.bits <= other.bits && range.contains(other.address)))
}

/// `prefixLength`
pub(crate) fn prefix_length<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::Opaque(Opaque::Cidr(range))] => Ok(Value::Int(i64::from(range.bits))),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `masked`
pub(crate) fn masked<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::Opaque(Opaque::Cidr(range))] => Ok(Value::Opaque(Opaque::Cidr(range.masked()))),
        _ => Err(EvalError::no_such_overload()),
    }
}
