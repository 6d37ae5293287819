//! Label and field selectors, which filter lists and watches.

pub mod field;
pub mod label;
