//! The argument that every verb takes.

use std::ops::Deref;

use hanse_api_admission::Admission;
use hanse_api_context::Context;

/// The request's context, and the admission chain for its writes.
pub struct Call<'a> {
    /// The authorized and routed request.
    pub context: Context<'a>,
    /// The chain that admits the request's writes.
    pub admission: &'a Admission,
}

impl<'a> Deref for Call<'a> {
    type Target = Context<'a>;

    fn deref(&self) -> &Self::Target {
        &self.context
    }
}
