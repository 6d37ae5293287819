//! The terms of a field selector that are about `metadata.namespace`. The cluster has other names, so it cannot judge them.

const SELECTOR: &str = "fieldSelector";

/// Each names a namespace of the workspace, and says whether an object must be in it, or must not.
#[derive(Debug, Clone, Default)]
pub(super) struct NamespaceTerms(Vec<(String, bool)>);

impl NamespaceTerms {
    /// The terms of a query, and the query without them.
    pub(super) fn take(query: &str) -> (Self, String) {
        let (mut terms, mut rest) = (Vec::new(), form_urlencoded::Serializer::new(String::new()));
        for (name, mut value) in form_urlencoded::parse(query.as_bytes()) {
            if name == SELECTOR {
                let others =
                    Vec::from_iter(value.split(',').filter(|term| parse(term).map(|own| terms.push(own)).is_none()));
                value = others.join(",").into();
            }
            rest.append_pair(&name, &value);
        }
        let rest = if terms.is_empty() { query.to_owned() } else { rest.finish() };
        (Self(terms), rest)
    }

    pub(super) fn admit(&self, namespace: &str) -> bool {
        self.0.iter().all(|(name, is_equal)| (name == namespace) == *is_equal)
    }
}

fn parse(term: &str) -> Option<(String, bool)> {
    let rest = term.strip_prefix("metadata.namespace")?;
    let mut operators = [("!=", false), ("==", true), ("=", true)].into_iter();
    operators.find_map(|(operator, is_equal)| Some((rest.strip_prefix(operator)?.to_owned(), is_equal)))
}

#[cfg(test)]
mod tests {
    use super::NamespaceTerms;

    #[test]
    fn only_the_terms_about_namespaces_leave_the_query() {
        let (terms, rest) = NamespaceTerms::take("watch=1&fieldSelector=a%3Db,metadata.namespace!%3Dlab,c%3D%3Dd");
        assert_eq!(rest, "watch=1&fieldSelector=a%3Db%2Cc%3D%3Dd");
        assert_eq!(["lab", "shop"].map(|own| terms.admit(own)), [false, true]);

        let (terms, _) = NamespaceTerms::take("fieldSelector=metadata.namespace==lab");
        assert_eq!(["lab", "shop"].map(|own| terms.admit(own)), [true, false]);
        assert_eq!(NamespaceTerms::take("command=a+b;c").1, "command=a+b;c");
    }
}
