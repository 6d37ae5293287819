//! One request for objects on its way through the verbs.

use std::ops::Deref;

use hanse_api_admission::Admission;
use hanse_api_context::Context;

/// What is known of the request, and who admits what it writes.
pub struct Call<'a> {
    pub context: Context<'a>,
    pub admission: &'a Admission,
}

impl<'a> Deref for Call<'a> {
    type Target = Context<'a>;

    fn deref(&self) -> &Self::Target {
        &self.context
    }
}
