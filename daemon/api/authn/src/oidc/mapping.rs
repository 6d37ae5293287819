//! Maps the claims of a verified token to a user, with validation rules and claim mappings.

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_cel::budget::{Budget, EvalError};
use hanse_cel::environment::Environment;
use hanse_cel::name::dns_subdomain;
use hanse_cel::program::Program;
use hanse_cel::ty::{FieldType, ObjectType, Type};
use hanse_cel::value::Value as CelValue;
use hanse_cel::value::map::{Key, Map};
use hanse_cel::value::shape::Shape;
use serde_json::{Value, json};

use super::claims::strings;
use super::spec;
use crate::external;
use crate::token::CREDENTIAL_KEY;
use crate::user::User;

pub(super) struct Mapping {
    claim_rules: Vec<Rule>,
    username: Source,
    groups: Option<Source>,
    uid: Option<Source>,
    extra: BTreeMap<String, Source>,
    user_rules: Vec<Rule>,
}

/// A value that is computed from the claims, or from the user.
struct Source {
    /// Its field path in the configuration, for error messages.
    field: String,
    prefix: String,
    origin: Origin,
}

enum Origin {
    Claim(String),
    Expression(Program),
}

/// A validation rule. Passes if its source has the required value.
struct Rule {
    source: Source,
    required: Value,
    message: String,
}

impl Mapping {
    pub(super) fn new(entry: &spec::Jwt) -> Result<Self, String> {
        let spec::ClaimMappings { username, groups, uid, extra } = &entry.claim_mappings;
        let claim_rules =
            entry.claim_validation_rules.iter().enumerate().map(|(index, rule)| Rule::of_claims(index, rule));
        let user_rules = entry.user_validation_rules.iter().enumerate().map(|(index, rule)| {
            Rule::expression(
                format!("userValidationRules[{index}]"),
                &user_environment(),
                &rule.expression,
                &rule.message,
            )
        });
        require_verified_email(entry)?;
        Ok(Self {
            claim_rules: claim_rules.collect::<Result<_, _>>()?,
            username: Source::mapped("username", username)?
                .ok_or("claimMappings.username: write claim or expression")?,
            groups: Source::mapped("groups", groups)?,
            uid: Source::mapped("uid", uid)?,
            extra: extra_sources(extra)?,
            user_rules: user_rules.collect::<Result<_, _>>()?,
        })
    }

    /// The claim that has the groups, unless an expression computes them.
    pub(super) fn groups_claim(&self) -> Option<&str> {
        match &self.groups.as_ref()?.origin {
            Origin::Claim(name) => Some(name),
            Origin::Expression(_) => None,
        }
    }

    pub(super) fn user(&self, claims: &Value) -> Result<User, String> {
        let budget = &mut Budget::new(TOKEN_COST_MAX);
        self.claim_rules.iter().try_for_each(|rule| rule.check(claims, budget))?;
        let is_email = matches!(&self.username.origin, Origin::Claim(claim) if claim == "email");
        if is_email && claims.get("email_verified").is_some_and(|verified| *verified != true) {
            return Err("email not verified".to_owned());
        }
        let name = self.username.string(claims, budget)?;
        if name == self.username.prefix {
            return Err("the username is empty".to_owned());
        }
        let uid = self.uid.as_ref().map(|uid| uid.string(claims, budget)).transpose()?;
        let groups = self.groups.as_ref().map(|groups| groups.strings(claims, budget)).transpose()?.unwrap_or_default();
        let mut user = external::user(&name, &uid.unwrap_or_default(), groups.iter().cloned());
        if let Some(id) = claims["jti"].as_str().filter(|id| !id.is_empty()) {
            user.extra.insert(CREDENTIAL_KEY.to_owned(), vec![format!("JTI={id}")]);
        }
        for (key, source) in &self.extra {
            user.extra.insert(key.clone(), source.strings(claims, budget)?);
        }
        user.extra.retain(|_, values| !values.is_empty());
        // Rules see the groups as mapped, without `system:authenticated`.
        let mapped = json!({"username": user.name, "uid": user.uid, "groups": groups, "extra": user.extra});
        self.user_rules.iter().try_for_each(|rule| rule.check(&mapped, budget))?;
        Ok(user)
    }
}

impl Source {
    fn mapped(part: &str, spec: &spec::Source) -> Result<Option<Self>, String> {
        let field = format!("claimMappings.{part}");
        match (&*spec.claim, &*spec.expression, &spec.prefix) {
            ("", "", _) => Ok(None),
            ("", expression, None) => Self::expression(field, &claims_environment(), expression, &[]).map(Some),
            (_, "", None) if part != "uid" => Err(format!("{field}.prefix: a claim needs one; write \"\" for none")),
            (_, "", Some(_)) if part == "uid" => Err(format!("{field}.prefix: a uid has none; remove it")),
            (claim, "", prefix) => Ok(Some(Self {
                field,
                prefix: prefix.clone().unwrap_or_default(),
                origin: Origin::Claim(claim.to_owned()),
            })),
            _ => Err(format!("{field}: write expression without claim and prefix")),
        }
    }

    fn expression(field: String, environment: &Environment, text: &str, result: &[Type]) -> Result<Self, String> {
        let program = Program::compile(environment, text, result).map_err(|error| format!("{field}: {error}"))?;
        Ok(Self { field, prefix: String::new(), origin: Origin::Expression(program) })
    }

    /// Each environment has one variable, which is the input.
    fn value(&self, input: &Value, budget: &mut Budget) -> Result<Value, String> {
        match &self.origin {
            // Go reads null into a string as the empty one.
            Origin::Claim(name) if input.get(name).is_some_and(Value::is_null) => Ok("".into()),
            Origin::Claim(name) => Ok(input[name].clone()),
            Origin::Expression(program) => {
                let input = variable_of(input).map_err(|error| format!("{}: {error}", self.field))?;
                let variable = |name: &str| matches!(name, "claims" | "user").then(|| input.clone());
                let value = program.evaluate(&variable, budget).and_then(|value| value.to_json());
                value.map_err(|error| format!("{}: {error}", self.field))
            }
        }
    }

    fn string(&self, claims: &Value, budget: &mut Budget) -> Result<String, String> {
        let Value::String(text) = self.value(claims, budget)? else {
            return Err(format!("{} is missing, or no string", self.field));
        };
        Ok(format!("{}{text}", self.prefix))
    }

    fn strings(&self, claims: &Value, budget: &mut Budget) -> Result<Vec<String>, String> {
        let texts = strings(&self.value(claims, budget)?)
            .ok_or_else(|| format!("{} is no string or list of strings", self.field))?;
        Ok(texts.iter().filter(|text| !text.is_empty()).map(|text| format!("{}{text}", self.prefix)).collect())
    }
}

impl Rule {
    fn of_claims(index: usize, rule: &spec::ClaimRule) -> Result<Self, String> {
        let field = format!("claimValidationRules[{index}]");
        match (&*rule.claim, &*rule.required_value, &*rule.expression, &*rule.message) {
            ("", "", expression, message) => Self::expression(field, &claims_environment(), expression, message),
            (claim, required, "", "") if !claim.is_empty() => Ok(Self {
                source: Source { field, prefix: String::new(), origin: Origin::Claim(claim.to_owned()) },
                required: required.into(),
                message: format!("the claim {claim} does not have the required value"),
            }),
            _ => Err(format!("{field}: write either claim and requiredValue, or expression and message")),
        }
    }

    fn expression(field: String, environment: &Environment, text: &str, message: &str) -> Result<Self, String> {
        let source = Source::expression(field, environment, text, &[Type::Bool, Type::Dyn])?;
        Ok(Self { source, required: true.into(), message: message.to_owned() })
    }

    fn check(&self, input: &Value, budget: &mut Budget) -> Result<(), String> {
        if self.source.value(input, budget)? == self.required {
            Ok(())
        } else {
            Err(format!("{} failed: {}", self.source.field, self.message))
        }
    }
}

/// Converts the claims or the user to a CEL value. As upstream, top-level names are not unescaped.
fn variable_of(input: &Value) -> Result<CelValue<'_>, EvalError> {
    let mut entries = Vec::new();
    for (name, json) in input.as_object().into_iter().flatten() {
        entries.extend(Key::of(&CelValue::str(name)).zip(Some(CelValue::from_json(json, &Shape::Claim)?)));
    }
    Ok(CelValue::Map(Map::new(entries)))
}

fn extra_sources(entries: &[spec::Extra]) -> Result<BTreeMap<String, Source>, String> {
    let mut sources = BTreeMap::new();
    for (index, spec::Extra { key, value_expression }) in entries.iter().enumerate() {
        let field = format!("claimMappings.extra[{index}]");
        let (domain, path) = key.split_once('/').unwrap_or_default();
        let is_path =
            !path.is_empty() && path.bytes().all(|byte| byte.is_ascii_graphic() && !byte.is_ascii_uppercase());
        if !is_path || !dns_subdomain(domain).is_empty() || sources.contains_key(key) {
            return Err(format!("{field}.key: write a unique key in lower case, such as example.org/tenant"));
        }
        if RESERVED_DOMAINS.iter().any(|reserved| format!(".{domain}").ends_with(reserved)) {
            return Err(format!("{field}.key: {domain} is reserved for the server: use a domain of your own"));
        }
        sources.insert(key.clone(), Source::expression(field, &claims_environment(), value_expression, &[])?);
    }
    Ok(sources)
}

/// Requires a check of `email_verified` if the username uses `email`, because many issuers let a user enter any
/// address. Inspects only the source text of the expressions.
fn require_verified_email(entry: &spec::Jwt) -> Result<(), &'static str> {
    let names = |expression: &str, claim: &str| {
        let mut selections = expression.split("claims.").skip(1).map(|rest| rest.trim_start_matches('?'));
        selections.any(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next() == Some(claim))
    };
    let username = &entry.claim_mappings.username.expression;
    let rules = entry.claim_validation_rules.iter().map(|rule| &rule.expression);
    let mut all = entry.claim_mappings.extra.iter().map(|extra| &extra.value_expression).chain(rules).chain([username]);
    if names(username, "email") && !all.any(|expression| names(expression, "email_verified")) {
        return Err(
            "claimMappings.username uses claims.email: add the claim validation rule `claims.?email_verified.orValue(true) == true`",
        );
    }
    Ok(())
}

fn claims_environment() -> Environment {
    Environment::new().variable("claims", FieldType::unbounded(Type::Map(Arc::new(Type::String), Arc::new(Type::Dyn))))
}

fn user_environment() -> Environment {
    let list = Type::List(Arc::new(Type::String));
    let extra = Type::Map(Arc::new(Type::String), Arc::new(list.clone()));
    let fields = [("username", Type::String), ("uid", Type::String), ("groups", list), ("extra", extra)];
    let fields = fields.map(|(name, ty)| (name.into(), FieldType::unbounded(ty))).into();
    let user = ObjectType { name: "kubernetes.UserInfo".into(), fields, open: false };
    Environment::new().variable("user", FieldType::unbounded(Type::Object(Arc::new(user))))
}

/// Authorization reads keys of these domains: scopes, warrants, the logical cluster of a service account.
const RESERVED_DOMAINS: [&str; 4] = [".k8s.io", ".kubernetes.io", ".kcp.io", ".hanse.dev"];
/// The CEL cost budget of all expressions for one token. A token that exceeds it is rejected.
const TOKEN_COST_MAX: u64 = 1_000_000;
