//! IP addresses: Kubernetes' `ip` library.

use std::net::IpAddr;

use crate::budget::{EvalError, Meter};
use crate::value::ip::parse;
use crate::value::opaque::Opaque;
use crate::value::{Outcome, Value};

/// `ip`: of a string, or of a CIDR
pub(crate) fn ip<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::String(text)] => Ok(Value::Opaque(Opaque::Ip(parse(text)?))),
        [Value::Opaque(Opaque::Cidr(cidr))] => Ok(Value::Opaque(Opaque::Ip(cidr.address))),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `isIP`
pub(crate) fn is_ip<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::String(text)] => Ok(Value::Bool(parse(text).is_ok())),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `ip.isCanonical`
pub(crate) fn is_canonical<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    match args {
        [Value::String(text)] => Ok(Value::Bool(parse(text)?.to_string() == **text)),
        _ => Err(EvalError::no_such_overload()),
    }
}

fn address(args: &[Value<'_>]) -> Result<IpAddr, EvalError> {
    match args {
        [Value::Opaque(Opaque::Ip(address))] => Ok(*address),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `family`
pub(crate) fn family<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Int(if address(args)?.is_ipv4() { 4 } else { 6 }))
}

/// `isUnspecified`
pub(crate) fn is_unspecified<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(address(args)?.is_unspecified()))
}

/// `isLoopback`
pub(crate) fn is_loopback<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(address(args)?.is_loopback()))
}

/// `isLinkLocalMulticast`
pub(crate) fn is_link_local_multicast<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(match address(args)? {
        IpAddr::V4(four) => matches!(four.octets(), [224, 0, 0, _]),
        IpAddr::V6(six) => six.segments()[0] & 0xff0f == 0xff02,
    }))
}

/// `isLinkLocalUnicast`
pub(crate) fn is_link_local_unicast<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(is_link_local(address(args)?)))
}

const fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(four) => four.is_link_local(),
        IpAddr::V6(six) => six.segments()[0] & 0xffc0 == 0xfe80,
    }
}

/// `isGlobalUnicast`
pub(crate) fn is_global_unicast<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    let address = address(args)?;
    let broadcast = matches!(address, IpAddr::V4(four) if four.is_broadcast());
    Ok(Value::Bool(
        !address.is_unspecified()
            && !broadcast
            && !address.is_loopback()
            && !address.is_multicast()
            && !is_link_local(address),
    ))
}
