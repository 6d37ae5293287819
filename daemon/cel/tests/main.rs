//! The language from outside the crate. One executable holds both files, so that it is linked once.

mod bounds;
mod table;
