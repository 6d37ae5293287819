//! Type unification: decides assignability and binds type variables, by the rules of cel-go's checker/types.go.
//!
//! A type can double in size with every step of an expression, so unification has a work budget. Once it is exhausted,
//! all types unify, and the checker rejects the expression.

use std::sync::Arc;

use crate::ty::Type;

/// The bindings of type variables.
#[derive(Debug, Default)]
pub(crate) struct Unifier {
    bindings: Vec<Option<Type>>,
    /// Previous bindings, restored when unification fails.
    trail: Vec<(u32, Option<Type>)>,
    work: u32,
    depth: u32,
}

impl Unifier {
    /// Creates an unbound type variable.
    pub(crate) fn fresh(&mut self) -> Type {
        let number = u32::try_from(self.bindings.len()).unwrap_or(u32::MAX);
        self.bindings.push(None);
        Type::Variable(number)
    }

    /// Whether the work budget is exhausted.
    pub(crate) fn exhausted(&self) -> bool {
        self.work > WORK_MAX
    }

    /// Charges the size of a type to the budget. A type that nests too deeply exhausts it.
    pub(crate) fn measure(&mut self, ty: &Type) {
        self.deeper((), |this| parts(ty).into_iter().flatten().for_each(|part| this.measure(part)));
    }

    /// Recurses one level, or returns `otherwise` if the budget is exhausted.
    fn deeper<T>(&mut self, otherwise: T, look: impl FnOnce(&mut Self) -> T) -> T {
        self.work = self.work.saturating_add(if self.depth >= DEPTH_MAX { WORK_MAX } else { 1 });
        if self.exhausted() {
            return otherwise;
        }
        self.depth += 1;
        let result = look(self);
        self.depth -= 1;
        result
    }

    /// Whether `from` is assignable to `to`; symmetric, as in cel-go. On success, binds type variables.
    pub(crate) fn assignable(&mut self, to: &Type, from: &Type) -> bool {
        let mark = self.trail.len();
        let agree = self.agree(to, from);
        self.finish(mark, agree)
    }

    /// Checks assignability for each pair of two lists.
    pub(crate) fn all_assignable(&mut self, to: &[Type], from: &[Type]) -> bool {
        let mark = self.trail.len();
        let agree = to.len() == from.len() && to.iter().zip(from).all(|(to, from)| self.agree(to, from));
        self.finish(mark, agree)
    }

    fn finish(&mut self, mark: usize, agree: bool) -> bool {
        if !agree {
            while self.trail.len() > mark {
                if let Some((number, former)) = self.trail.pop() {
                    self.bindings[number as usize] = former;
                }
            }
        }
        self.trail.clear();
        agree
    }

    fn bind(&mut self, number: u32, ty: Type) {
        let former = self.bindings[number as usize].replace(ty);
        self.trail.push((number, former));
    }

    fn agree(&mut self, one: &Type, other: &Type) -> bool {
        self.deeper(true, |this| this.agree_parts(one, other))
    }

    fn agree_parts(&mut self, one: &Type, other: &Type) -> bool {
        if let Type::Variable(number) = other {
            let (valid, bound) = self.substitutes(one, *number);
            if valid || bound {
                return valid;
            }
        }
        if let Type::Variable(number) = one {
            return self.substitutes(other, *number).0;
        }
        match (one, other) {
            (Type::Dyn | Type::Error, _) | (_, Type::Dyn | Type::Error) => true,
            (Type::Null, ty) | (ty, Type::Null) => matches!(
                ty,
                Type::Null | Type::Optional(_) | Type::Object(_) | Type::Opaque(_) | Type::Duration | Type::Timestamp
            ),
            (Type::Type(_), Type::Type(_)) => true,
            (Type::List(one), Type::List(other)) | (Type::Optional(one), Type::Optional(other)) => {
                self.agree(one, other)
            }
            (Type::Map(key, value), Type::Map(other_key, other_value)) => {
                self.agree(key, other_key) && self.agree(value, other_value)
            }
            _ => one == other,
        }
    }

    /// Whether `ty` can be substituted for the type variable, and whether that variable was already bound.
    fn substitutes(&mut self, ty: &Type, number: u32) -> (bool, bool) {
        if matches!(ty, Type::Variable(same) if *same == number) {
            return (true, true);
        }
        if let Some(bound) = self.bindings[number as usize].clone() {
            if self.exact(ty, &bound) {
                return (true, true);
            }
            if self.agree(ty, &bound) {
                let general = self.most_general(ty, &bound);
                if !self.occurs(number, &general) {
                    self.bind(number, general);
                }
                return (true, true);
            }
            return (false, true);
        }
        if self.occurs(number, ty) {
            return (false, false);
        }
        self.bind(number, ty.clone());
        (true, false)
    }

    /// Whether the types are the same.
    pub(crate) fn exact(&mut self, one: &Type, other: &Type) -> bool {
        self.deeper(true, |this| this.exact_parts(one, other))
    }

    fn exact_parts(&mut self, one: &Type, other: &Type) -> bool {
        match (one, other) {
            (Type::List(one), Type::List(other))
            | (Type::Optional(one), Type::Optional(other))
            | (Type::Type(one), Type::Type(other)) => self.exact(one, other),
            (Type::Map(key, value), Type::Map(other_key, other_value)) => {
                self.exact(key, other_key) && self.exact(value, other_value)
            }
            (Type::List(_) | Type::Optional(_) | Type::Type(_) | Type::Map(..), _) => false,
            _ => one == other,
        }
    }

    /// Returns the less specific of two types that unify.
    pub(crate) fn most_general(&mut self, one: &Type, other: &Type) -> Type {
        if self.less_specific(one, other) { one.clone() } else { other.clone() }
    }

    fn less_specific(&mut self, one: &Type, other: &Type) -> bool {
        self.deeper(true, |this| this.less_specific_parts(one, other))
    }

    fn less_specific_parts(&mut self, one: &Type, other: &Type) -> bool {
        match (one, other) {
            (Type::Dyn | Type::Variable(_), _) => true,
            (_, Type::Dyn | Type::Variable(_)) => false,
            (Type::Type(_), Type::Type(_)) => true,
            (Type::List(one), Type::List(other)) | (Type::Optional(one), Type::Optional(other)) => {
                self.less_specific(one, other)
            }
            (Type::Map(key, value), Type::Map(other_key, other_value)) => {
                self.less_specific(key, other_key) && self.less_specific(value, other_value)
            }
            _ => self.exact(one, other),
        }
    }

    /// The occurs check: whether `ty` is or contains the type variable.
    fn occurs(&mut self, number: u32, ty: &Type) -> bool {
        self.deeper(false, |this| this.occurs_parts(number, ty))
    }

    fn occurs_parts(&mut self, number: u32, ty: &Type) -> bool {
        if let Type::Variable(inner) = ty {
            if *inner == number {
                return true;
            }
            let bound = self.bindings[*inner as usize].clone();
            return bound.is_some_and(|bound| self.occurs(number, &bound));
        }
        parts(ty).into_iter().flatten().any(|part| self.occurs(number, part))
    }

    /// Substitutes the bound type variables in `ty`. With `finally`, unbound ones become `dyn`.
    pub(crate) fn substitute(&mut self, ty: &Type, finally: bool) -> Type {
        self.deeper(Type::Dyn, |this| this.substitute_parts(ty, finally))
    }

    fn substitute_parts(&mut self, ty: &Type, finally: bool) -> Type {
        match ty {
            Type::Variable(number) => match self.bindings[*number as usize].clone() {
                Some(bound) => self.substitute(&bound, finally),
                None if finally => Type::Dyn,
                None => ty.clone(),
            },
            Type::Parameter(_) if finally => Type::Dyn,
            Type::List(inner) => Type::List(Arc::new(self.substitute(inner, finally))),
            Type::Optional(inner) => Type::Optional(Arc::new(self.substitute(inner, finally))),
            Type::Type(inner) => Type::Type(Arc::new(self.substitute(inner, finally))),
            Type::Map(key, value) => {
                Type::Map(Arc::new(self.substitute(key, finally)), Arc::new(self.substitute(value, finally)))
            }
            _ => ty.clone(),
        }
    }

    /// Instantiates a declared type: replaces its type `parameters` by the `fresh` variables.
    pub(crate) fn instantiate(ty: &Type, parameters: &[&str], fresh: &[Type]) -> Type {
        let inner = |ty: &Type| Arc::new(Self::instantiate(ty, parameters, fresh));
        match ty {
            Type::Parameter(name) => {
                let known = parameters.iter().position(|parameter| parameter == name);
                known.and_then(|at| fresh.get(at)).cloned().unwrap_or(Type::Dyn)
            }
            Type::List(element) => Type::List(inner(element)),
            Type::Optional(element) => Type::Optional(inner(element)),
            Type::Type(element) => Type::Type(inner(element)),
            Type::Map(key, value) => Type::Map(inner(key), inner(value)),
            _ => ty.clone(),
        }
    }
}

fn parts(ty: &Type) -> [Option<&Type>; 2] {
    match ty {
        Type::List(inner) | Type::Optional(inner) | Type::Type(inner) => [Some(inner), None],
        Type::Map(key, value) => [Some(key), Some(value)],
        _ => [None, None],
    }
}

/// Limit of type nodes visited for one expression: a hundred times what long expressions need.
const WORK_MAX: u32 = 1_000_000;
/// Limit of the nesting depth of types.
const DEPTH_MAX: u32 = 400;
