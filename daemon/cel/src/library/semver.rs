//! Semantic versions: Kubernetes' `semver` library, version 1.

use std::sync::Arc;

use crate::budget::{EvalError, Meter};
use crate::value::opaque::Opaque;
use crate::value::semver::Semver;
use crate::value::{Outcome, Value};

fn read(args: &[Value<'_>]) -> Result<Result<Semver, EvalError>, EvalError> {
    match args {
        [Value::String(text)] | [Value::String(text), Value::Bool(false)] => Ok(Semver::parse(text)),
        [Value::String(text), Value::Bool(true)] => Ok(Semver::parse_tolerant(text)),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `semver`
pub(crate) fn semver<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Opaque(Opaque::Semver(Arc::new(read(args)??))))
}

/// `isSemver`
pub(crate) fn is_semver<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    Ok(Value::Bool(read(args)?.is_ok()))
}

fn part<'a>(args: &[Value<'a>], part: impl Fn(&Semver) -> u64) -> Outcome<'a> {
    match args {
        [Value::Opaque(Opaque::Semver(version))] => Ok(Value::Int(part(version).cast_signed())),
        _ => Err(EvalError::no_such_overload()),
    }
}

/// `major`
pub(crate) fn major<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    part(args, |version| version.major)
}

/// `minor`
pub(crate) fn minor<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    part(args, |version| version.minor)
}

/// `patch`
pub(crate) fn patch<'a>(args: &[Value<'a>], _: &mut Meter<'_>) -> Outcome<'a> {
    part(args, |version| version.patch)
}
