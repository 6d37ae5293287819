//! The single-pass JSON decoder for built-in types.

use serde_json::{Map, Value};

use super::base64::canonical;
use super::number::{canonical_json, canonical_number};
use super::zero::{build, zero};
use super::{COMPLAINTS_MAX, FieldValidation};
use crate::cause::quote;
use crate::field::{Alternative, Field, FieldKind, Presence, TypeDescriptor};
use crate::json::{Malformed, Reader, Token, VALUES_MAX};
use crate::quantity;
use crate::time::{Moment, Precision};

/// Decodes one object. It continues after a type error, because a later syntax error takes precedence, as in Go.
pub(super) struct Decoder<'a> {
    reader: Reader<'a>,
    validation: FieldValidation,
    complaints: Vec<String>,
    mistyped: Option<String>,
    /// An error in `kind` or `apiVersion` themselves, which leaves the object's type unknown.
    unidentified: Option<String>,
    /// The remaining budget of values.
    values_left: usize,
}

/// The values of an object's fields, in the order of its descriptor.
pub(super) type Slots = Vec<Option<Value>>;

/// The decoder's current path. It lives on the stack and is rendered only for a message.
pub(super) struct DecodePath<'p> {
    parent: Option<&'p Self>,
    step: Step<'p>,
    /// The type whose field is being read.
    type_name: &'static str,
}

enum Step<'p> {
    Root,
    Field(&'static str),
    Key(&'p str),
    Index(usize),
}

impl<'a> Decoder<'a> {
    pub(super) const fn new(reader: Reader<'a>, validation: FieldValidation) -> Self {
        Self { reader, validation, complaints: Vec::new(), mistyped: None, unidentified: None, values_left: VALUES_MAX }
    }

    /// Decodes the whole text. Returns `None` if it is neither an object nor null.
    pub(super) fn root(&mut self, descriptor: &'static TypeDescriptor) -> Result<Option<Slots>, Malformed> {
        let place = DecodePath { parent: None, step: Step::Root, type_name: descriptor.name };
        let slots = match self.reader.peek()? {
            Token::Object => Some(self.slots(descriptor, &place)?),
            Token::Null => {
                // As in Go, null is an object without fields.
                self.reader.null()?;
                Some(vec![None; descriptor.fields.len()])
            }
            _ => {
                self.reader.skip()?;
                None
            }
        };
        self.reader.end()?;
        Ok(slots)
    }

    /// The message for the first type error.
    pub(super) fn mistyped(&mut self) -> Option<String> {
        self.mistyped.take()
    }

    /// Takes the error in `kind` or `apiVersion`, if there is one.
    pub(super) fn unidentified(&mut self) -> Option<String> {
        self.unidentified.take()
    }

    /// The unknown and duplicate fields.
    pub(super) fn complaints(self) -> Vec<String> {
        self.complaints
    }

    fn slots(&mut self, descriptor: &'static TypeDescriptor, place: &DecodePath<'_>) -> Result<Slots, Malformed> {
        self.fill(descriptor, vec![None; descriptor.fields.len()], place)
    }

    fn fill(
        &mut self,
        descriptor: &'static TypeDescriptor,
        mut slots: Slots,
        place: &DecodePath<'_>,
    ) -> Result<Slots, Malformed> {
        self.reader.open_object()?;
        self.spend(descriptor.fields_always())?;
        let (mut seen, mut first) = (0_u64, true);
        while let Some(key) = self.reader.key(&mut first)? {
            let Some(index) = descriptor.fields.iter().position(|field| field.name == key) else {
                self.complain("unknown", &key, place);
                self.reader.skip()?;
                continue;
            };
            // No type has more than 64 fields; a test checks that.
            let bit = 1_u64 << (index % 64);
            if seen & bit != 0 {
                self.complain("duplicate", &key, place);
            }
            seen |= bit;
            let Some(field) = descriptor.fields.get(index) else { continue };
            let inner = DecodePath { parent: Some(place), step: Step::Field(field.name), type_name: descriptor.name };
            if let Some(slot) = slots.get_mut(index) {
                *slot = match slot.take() {
                    None => self.value(&field.kind, field.go_type, &inner)?,
                    Some(first) => self.again(field, first, &inner)?,
                };
            }
        }
        Ok(slots)
    }

    /// Decodes a repeated field. Go decodes into the existing value: objects and maps are merged, and null leaves a
    /// non-pointer value unchanged.
    fn again(&mut self, field: &Field, first: Value, place: &DecodePath<'_>) -> Result<Option<Value>, Malformed> {
        match (&field.kind, self.reader.peek()?, first) {
            (FieldKind::Object(descriptor), Token::Object, Value::Object(mut first)) => {
                let slots = descriptor.fields.iter().map(|field| first.swap_remove(field.name)).collect();
                Ok(Some(build(descriptor, &mut self.fill(descriptor, slots, place)?).into()))
            }
            (FieldKind::Map(of), Token::Object, Value::Object(mut first)) => {
                self.spend(first.len())?;
                if let Value::Object(more) = self.map(of, field.go_type, place)? {
                    first.extend(more);
                }
                first.sort_keys();
                Ok(Some(first.into()))
            }
            (
                FieldKind::String | FieldKind::Bool | FieldKind::Int32 | FieldKind::Int64 | FieldKind::Object(_),
                Token::Null,
                first,
            ) if field.presence != Presence::Optional => self.reader.null().map(|()| Some(first)),
            (kind, ..) => self.value(kind, field.go_type, place),
        }
    }

    /// Decodes a value of this kind. Returns `None` for null and for a value of another type.
    fn value(
        &mut self,
        kind: &FieldKind,
        go: Option<&str>,
        place: &DecodePath<'_>,
    ) -> Result<Option<Value>, Malformed> {
        let token = self.reader.peek()?;
        match (kind, token) {
            (_, Token::Null) => self.reader.null().map(|()| None),
            (FieldKind::String, Token::String) => Ok(Some(Value::String(self.reader.string()?.into_owned()))),
            (FieldKind::Bool, Token::Bool) => Ok(Some(Value::Bool(self.reader.bool()?))),
            (FieldKind::Int32 | FieldKind::Int64, Token::Number) => self.integer(kind, go, place),
            (FieldKind::Bytes, Token::String) => {
                let text = self.reader.string()?;
                match canonical(&text) {
                    Ok(text) => Ok(Some(Value::String(text.into_owned()))),
                    Err(at) => {
                        self.mistype(|| format!("illegal base64 data at input byte {at}"));
                        Ok(None)
                    }
                }
            }
            (FieldKind::Time, Token::String) => self.time(Precision::Seconds),
            (FieldKind::MicroTime, Token::String) => self.time(Precision::Micros),
            (FieldKind::Map(of), Token::Object) => self.map(of, go, place).map(Some),
            (FieldKind::List(list), Token::Array) => self.list(list.of, go, place).map(Some),
            (FieldKind::Object(descriptor), Token::Object) => {
                let mut slots = self.slots(descriptor, place)?;
                Ok(Some(Value::Object(build(descriptor, &mut slots))))
            }
            (FieldKind::Any, _) => self.reader.plain_value().map(Some),
            (FieldKind::Double, Token::Number) => self.double(go, place),
            (FieldKind::Quantity, _) => self.quantity(token),
            (FieldKind::Json(_), _) => self.json().map(Some),
            (FieldKind::ObjectOr(descriptor, alternative), _) => self.object_or(descriptor, *alternative, token, place),
            (kind, token) => {
                self.reader.skip()?;
                let found = match token {
                    Token::Null | Token::Object => "object",
                    Token::Bool => "bool",
                    Token::Number => "number",
                    Token::String => "string",
                    Token::Array => "array",
                };
                self.wrong_type(found, kind, go, place);
                Ok(None)
            }
        }
    }

    fn integer(
        &mut self,
        kind: &FieldKind,
        go: Option<&str>,
        place: &DecodePath<'_>,
    ) -> Result<Option<Value>, Malformed> {
        let literal = self.reader.number()?;
        let number = match kind {
            FieldKind::Int32 => literal.parse::<i32>().map(i64::from),
            _ => literal.parse::<i64>(),
        };
        match number {
            Ok(number) => Ok(Some(Value::from(number))),
            Err(_) => {
                self.wrong_type(&format!("number {literal}"), kind, go, place);
                Ok(None)
            }
        }
    }

    fn double(&mut self, go: Option<&str>, place: &DecodePath<'_>) -> Result<Option<Value>, Malformed> {
        let literal = self.reader.number()?;
        let number = literal.parse::<f64>().ok().and_then(canonical_number);
        if number.is_none() {
            self.wrong_type(&format!("number {literal}"), &FieldKind::Double, go, place);
        }
        Ok(number.map(Value::Number))
    }

    fn quantity(&mut self, token: Token) -> Result<Option<Value>, Malformed> {
        // Upstream parses the text of any non-null value as a quantity.
        let text = if token == Token::String { self.reader.string()? } else { self.reader.raw()?.into() };
        match quantity::canonical(&text) {
            Ok(text) => Ok(Some(Value::String(text))),
            Err(message) => {
                self.mistype(|| message.to_owned());
                Ok(None)
            }
        }
    }

    fn json(&mut self) -> Result<Value, Malformed> {
        let mut value = self.reader.plain_value()?;
        self.spend(canonical_json(&mut value))?;
        Ok(value)
    }

    /// Upstream decodes these values separately from the enclosing object, so it drops their unknown fields silently.
    fn object_or(
        &mut self,
        descriptor: &'static TypeDescriptor,
        alternative: Alternative,
        token: Token,
        place: &DecodePath<'_>,
    ) -> Result<Option<Value>, Malformed> {
        let validation = std::mem::replace(&mut self.validation, FieldValidation::Ignore);
        let value = match (alternative, token) {
            (_, Token::Object) => {
                let mut slots = self.slots(descriptor, place)?;
                Some(Value::Object(build(descriptor, &mut slots)))
            }
            (Alternative::Bool, Token::Bool) => Some(Value::Bool(self.reader.bool()?)),
            (Alternative::List, Token::Array) => {
                Some(self.list(&FieldKind::Object(descriptor), None, place)?).filter(is_not_empty)
            }
            (Alternative::TextList, Token::Array) => {
                Some(self.list(&FieldKind::String, None, place)?).filter(is_not_empty)
            }
            _ => {
                self.reader.skip()?;
                if alternative == Alternative::Bool {
                    self.mistype(|| "boolean or JSON schema expected".to_owned());
                }
                None
            }
        };
        self.validation = validation;
        Ok(value)
    }

    fn time(&mut self, precision: Precision) -> Result<Option<Value>, Malformed> {
        let text = self.reader.string()?;
        match Moment::parse(&text, precision) {
            Ok(moment) if moment.is_zero() => Ok(None),
            Ok(moment) => Ok(Some(Value::String(moment.format(precision)))),
            Err(message) => {
                self.mistype(|| message);
                Ok(None)
            }
        }
    }

    fn map(&mut self, of: &FieldKind, go: Option<&str>, place: &DecodePath<'_>) -> Result<Value, Malformed> {
        self.reader.open_object()?;
        let go = go.and_then(|go| go.strip_prefix("map[string]"));
        let (mut map, mut first, mut sorted) = (Map::new(), true, true);
        let mut last = String::new();
        while let Some(key) = self.reader.key(&mut first)? {
            self.spend(1)?;
            let inner = DecodePath { parent: Some(place), step: Step::Key(&key), type_name: place.type_name };
            let value = self.value(of, go, &inner)?.unwrap_or_else(|| zero(of));
            sorted &= map.is_empty() || last.as_str() < key.as_ref();
            last.clear();
            last.push_str(&key);
            // A key that is greater than all before it cannot be there already.
            if !sorted && map.contains_key(key.as_ref()) {
                self.complain("duplicate", &key, place);
            }
            map.insert(key.into_owned(), value);
        }
        if !sorted {
            map.sort_keys();
        }
        Ok(Value::Object(map))
    }

    fn list(&mut self, of: &FieldKind, go: Option<&str>, place: &DecodePath<'_>) -> Result<Value, Malformed> {
        self.reader.open_array()?;
        let go = go.and_then(|go| go.strip_prefix("[]"));
        let (mut items, mut first) = (Vec::new(), true);
        while self.reader.item(&mut first)? {
            self.spend(1)?;
            let inner = DecodePath { parent: Some(place), step: Step::Index(items.len()), type_name: place.type_name };
            items.push(self.value(of, go, &inner)?.unwrap_or_else(|| zero(of)));
        }
        Ok(Value::Array(items))
    }

    fn spend(&mut self, values: usize) -> Result<(), Malformed> {
        self.values_left = self.values_left.checked_sub(values).ok_or(Malformed::Large)?;
        Ok(())
    }

    fn wrong_type(&mut self, found: &str, kind: &FieldKind, go: Option<&str>, place: &DecodePath<'_>) {
        if let (Step::Field(name @ ("kind" | "apiVersion")), Some(DecodePath { step: Step::Root, .. })) =
            (&place.step, place.parent)
        {
            let message = format!("json: cannot unmarshal {found} into Go struct field .{name} of type string");
            self.unidentified.get_or_insert(message);
        }
        self.mistype(|| {
            // Go reads times from a string.
            let wanted = match (kind, go) {
                (FieldKind::Time | FieldKind::MicroTime, _) => "string".to_owned(),
                (_, Some(go)) => go.to_owned(),
                (kind, None) => kind.go_name(),
            };
            let (type_name, fields) = (place.type_name, place.fields());
            format!("json: cannot unmarshal {found} into Go struct field {type_name}.{fields} of type {wanted}")
        });
    }

    fn mistype(&mut self, message: impl FnOnce() -> String) {
        if self.mistyped.is_none() {
            self.mistyped = Some(message());
        }
    }

    fn complain(&mut self, what: &str, key: &str, place: &DecodePath<'_>) {
        if self.validation == FieldValidation::Ignore || self.complaints.len() >= COMPLAINTS_MAX {
            return;
        }
        let mut path = place.path();
        if !path.is_empty() {
            path.push('.');
        }
        path.push_str(key);
        let complaint = format!("{what} field {}", quote(&path));
        if !self.complaints.contains(&complaint) {
            self.complaints.push(complaint);
        }
    }
}

fn is_not_empty(list: &Value) -> bool {
    list.as_array().is_some_and(|items| !items.is_empty())
}

impl DecodePath<'_> {
    /// The whole path, `metadata.ownerReferences[0].labels`.
    fn path(&self) -> String {
        let mut path = self.parent.map(DecodePath::path).unwrap_or_default();
        let name = match self.step {
            Step::Root => return path,
            Step::Index(index) => {
                path.push_str(&format!("[{index}]"));
                return path;
            }
            Step::Field(name) => name,
            Step::Key(name) => name,
        };
        if !path.is_empty() {
            path.push('.');
        }
        path.push_str(name);
        path
    }

    /// The fields on the path, without keys of maps and positions in lists.
    fn fields(&self) -> String {
        let mut path = self.parent.map(DecodePath::fields).unwrap_or_default();
        if let Step::Field(name) = self.step {
            if !path.is_empty() {
                path.push('.');
            }
            path.push_str(name);
        }
        path
    }
}
