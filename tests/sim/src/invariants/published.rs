//! Consumers are served the schemas that the provider published: never one that it has not sent, never an older one
//! after a newer one, and eventually the last one. The same holds for the versions of a cached object.

use crate::invariants::{Broken, broken};

/// The schemas of one export, by their numbers.
#[derive(Debug, Clone, Default)]
pub struct Published {
    /// The highest that the provider has sent.
    pub sent: u64,
    /// The highest that was acknowledged to the provider.
    pub acknowledged: u64,
    /// For each region, in order: the schema that a consumer was served, and `sent` at that moment.
    pub served: Vec<Vec<(u64, u64)>>,
}

impl Published {
    /// Whether the region's consumer has been served the last acknowledged schema.
    #[must_use]
    pub fn has_arrived(&self, region: usize) -> bool {
        self.served[region].last().map_or(0, |(schema, _)| *schema) >= self.acknowledged
    }

    /// Compares the served schemas with the published ones. `what` names them in the report.
    ///
    /// # Errors
    /// A region served an unsent schema, went back to an older one, or never served the last one.
    pub fn check(&self, what: &str) -> Result<(), Broken> {
        for (region, served) in self.served.iter().enumerate() {
            let is_sent = served.iter().all(|(schema, sent)| (1..=*sent).contains(schema));
            if !is_sent || !served.is_sorted_by_key(|(schema, _)| schema) || !self.has_arrived(region) {
                return broken(
                    "published",
                    format!(
                        "{what} {} is published; region {region} served (number, sent) {served:?}",
                        self.acknowledged
                    ),
                );
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Published;

    #[test]
    fn a_schema_that_is_unsent_older_or_missing_is_found() {
        for (served, holds) in [
            (vec![(1, 2), (2, 2)], true),
            (vec![(2, 1)], false),
            (vec![(2, 2), (1, 2), (2, 2)], false),
            (vec![(1, 2)], false),
        ] {
            assert_eq!(Published { sent: 2, acknowledged: 2, served: vec![served] }.check("schema").is_ok(), holds);
        }
    }
}
