//! Options of requests (apimachinery's `meta/v1`).

use crate::field::{FieldKind, List, Presence, TypeDescriptor, field};
