//! APIConversion rules, which move fields between versions and optionally transform them with CEL.

use hanse_cel::budget::Budget;
use hanse_cel::environment::Environment;
use hanse_cel::program::Program;
use hanse_cel::ty::{FieldType, Type};
use serde_json::{Map, Value};

use crate::cause::Cause;
use crate::metadata;
use crate::value::{items, text};

/// Prefix of the annotation `<prefix>/<version>`, which holds that version's preserved fields while the object is in
/// another version.
pub const PRESERVED: &str = "preserve.conversion.apis.kcp.io";
/// Maximum number of directions, rules and preserved fields in one APIConversion. More are rejected with 422.
const RULES_MAX: usize = 1_000;
const DEPTH_MAX: usize = 32;
/// CEL cost limit for converting one object, the same as for one validation rule.
const COST_MAX: u64 = 1_000_000;
/// Maximum number of bytes that the rules may write into one object.
const WRITTEN_BYTES_MAX: usize = 3 << 20;

/// `spec.conversions`, compiled.
#[derive(Debug, Default)]
pub struct Rules(Vec<Direction>);

#[derive(Debug)]
struct Direction {
    from: String,
    to: String,
    /// Field, destination, transformation.
    rules: Vec<(String, String, Option<Program>)>,
    preserve: Vec<String>,
}

impl Rules {
    /// Whether there are no rules, so that versions differ only in name.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Compiles `spec.conversions`.
    ///
    /// # Errors
    /// There are too many rules, or a direction, path or transformation is invalid. Returns the first error.
    pub fn compile(conversions: &Value) -> Result<Self, Cause> {
        let count =
            items(conversions).iter().map(|one| 1 + items(&one["rules"]).len() + items(&one["preserve"]).len()).sum();
        if count > RULES_MAX {
            return Err(Cause::too_many("spec.conversions", count, RULES_MAX));
        }
        let mut rules = Self::default();
        for (index, one) in items(conversions).iter().enumerate() {
            let (field, from, to) = (format!("spec.conversions[{index}]"), text(&one["from"]), text(&one["to"]));
            if from.is_empty() || to.is_empty() || from == to || rules.direction(from, to).is_some() {
                return Err(Cause::required(field, "two versions in from and to, each direction once"));
            }
            let compiled = items(&one["rules"])
                .iter()
                .enumerate()
                .map(|(index, one)| rule(one, &format!("{field}.rules[{index}]")));
            let preserve = items(&one["preserve"]).iter().map(|one| path(one, format!("{field}.preserve")));
            rules.0.push(Direction {
                from: from.to_owned(),
                to: to.to_owned(),
                rules: compiled.collect::<Result<_, _>>()?,
                preserve: preserve.collect::<Result<_, _>>()?,
            });
        }
        Ok(rules)
    }

    /// Converts an object to a version, `group/version`. Fields without a rule stay; the version's schema prunes them
    /// afterwards.
    ///
    /// # Errors
    /// A transformation fails, or the rules write too many bytes.
    pub fn convert(&self, object: &mut Value, api_version: &str) -> Result<(), String> {
        let [from, to] = [text(&object["apiVersion"]), api_version]
            .map(|version| version.rsplit('/').next().unwrap_or_default().to_owned());
        if let Some(direction) = self.direction(&from, &to) {
            direction.run(object)?;
        }
        if let Some(back) = self.direction(&to, &from) {
            let key = format!("{PRESERVED}/{to}");
            let kept: Value = metadata::annotation(object, &key)
                .and_then(|kept| serde_json::from_value(crate::json::parse(kept.as_bytes()).ok()?).ok())
                .unwrap_or_default();
            for (field, value) in back.preserve.iter().filter_map(|field| Some((field, kept.get(field)?))) {
                set(object, field, value.clone());
            }
            metadata::annotate(object, &key, None);
        }
        object["apiVersion"] = api_version.into();
        Ok(())
    }

    fn direction(&self, from: &str, to: &str) -> Option<&Direction> {
        self.0.iter().find(|direction| direction.from == from && direction.to == to)
    }
}

impl Direction {
    fn run(&self, object: &mut Value) -> Result<(), String> {
        let (original, mut budget, mut written) = (object.clone(), Budget::new(COST_MAX), 0);
        let mut counted = |value: Value| {
            written += value.to_string().len();
            if written > WRITTEN_BYTES_MAX {
                Err(format!("the rules write more than {WRITTEN_BYTES_MAX} bytes"))
            } else {
                Ok(value)
            }
        };
        for (field, destination, transformation) in &self.rules {
            let Some(value) = get(&original, field) else { continue };
            let variable = |name: &str| (name == "self").then(|| hanse_cel::value::Value::from_dyn(value));
            let made = match transformation {
                Some(program) => program.evaluate(&variable, &mut budget).and_then(|made| made.to_json()),
                None => Ok(value.clone()),
            };
            set(object, destination, counted(made.map_err(|error| format!("{field}: {error}"))?)?);
        }
        let mut kept = Map::new();
        for (field, value) in self.preserve.iter().filter_map(|field| Some((field, get(&original, field)?))) {
            kept.insert(field.clone(), counted(value.clone())?);
        }
        let kept = (!kept.is_empty()).then(|| Value::from(kept).to_string().into());
        metadata::annotate(object, &format!("{PRESERVED}/{}", self.from), kept);
        Ok(())
    }
}

fn rule(rule: &Value, field: &str) -> Result<(String, String, Option<Program>), Cause> {
    let environment = Environment::new().variable("self", FieldType::unbounded(Type::Dyn));
    let compile = |source| {
        Program::compile(&environment, source, &[])
            .map_err(|error| Cause::invalid(format!("{field}.transformation"), source, error.to_string()))
    };
    let [from, to] = ["field", "destination"].map(|part| path(&rule[part], format!("{field}.{part}")));
    Ok((from?, to?, Some(text(&rule["transformation"])).filter(|source| !source.is_empty()).map(compile).transpose()?))
}

fn path(path: &Value, field: String) -> Result<String, Cause> {
    let names: Vec<&str> = names(text(path)).collect();
    let is_plain = names.len() <= DEPTH_MAX && names.iter().all(|name| !name.is_empty() && !name.contains('['));
    if !is_plain || matches!(names[..], ["apiVersion" | "kind" | "metadata", ..]) {
        return Err(Cause::invalid(
            field,
            text(path),
            "must be a path such as .spec.name, outside apiVersion, kind and metadata",
        ));
    }
    Ok(text(path).to_owned())
}

fn names(path: &str) -> impl Iterator<Item = &str> {
    path.strip_prefix('.').unwrap_or(path).split('.')
}

fn get<'a>(object: &'a Value, path: &str) -> Option<&'a Value> {
    names(path).try_fold(object, |value, name| value.get(name))
}

fn set(object: &mut Value, path: &str, value: Value) {
    *names(path).fold(object, |parent, name| {
        if !parent.is_object() {
            *parent = Map::new().into();
        }
        &mut parent[name]
    }) = value;
}
