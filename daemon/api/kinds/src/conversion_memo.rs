//! Memoized conversions for the managed fields computation, which is pure and cannot wait for a webhook.
//!
//! The computation fails when a conversion is missing. The caller fetches that conversion and runs the computation
//! again.

use std::sync::{Mutex, MutexGuard, PoisonError};

use hanse_schema::kind::Custom;
use hanse_schema::structural::decode::conform;
use serde_json::Value;

use crate::conversion::Converter;

/// Maximum number of memoized conversions. An apply needs up to four for each version in which a manager owns fields.
const CONVERSIONS_MAX: usize = 64;

/// The conversion results of one write, and the conversion that it needs next.
#[derive(Default)]
pub struct ConversionMemo(Mutex<Conversions>);

#[derive(Default)]
struct Conversions {
    known: Vec<(ConversionKey, Result<Value, String>)>,
    missing: Option<ConversionKey>,
}

/// An object, and the desired version.
type ConversionKey = (Value, String);

impl ConversionMemo {
    fn lock(&self) -> MutexGuard<'_, Conversions> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the memoized conversion of `object` to `api_version`. Records a missing one for the caller to fetch.
    ///
    /// # Errors
    /// The conversion failed, has not been fetched yet, or exceeds the limit on their number.
    pub fn get(&self, object: &Value, api_version: &str) -> Result<Value, String> {
        let mut all = self.lock();
        if let Some((_, result)) = all.known.iter().find(|((from, to), _)| to == api_version && from == object) {
            return result.clone();
        }
        all.missing = (all.known.len() < CONVERSIONS_MAX).then(|| (object.clone(), api_version.to_owned()));
        Err(format!("the object's managers need more than {CONVERSIONS_MAX} conversions"))
    }

    /// Fetches the conversion that the last computation lacked. If none was missing, clears the memo and returns false.
    pub(crate) async fn fetch(&self, converter: &Converter, custom: &Custom) -> bool {
        let missing = self.lock().missing.take();
        let Some((object, api_version)) = missing else {
            self.lock().known.clear();
            return false;
        };
        let converted = converter.convert(custom, &api_version, vec![object.clone()]).await;
        let mut result = converted.map(|mut one| one.pop().unwrap_or_default()).map_err(|failure| failure.message());
        if let (Ok(converted), Some(version)) = (&mut result, custom.version(&api_version)) {
            conform(converted, &version.schema);
        }
        self.lock().known.push(((object, api_version), result));
        true
    }
}
