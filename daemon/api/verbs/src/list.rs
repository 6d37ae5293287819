//! LIST, with the `resourceVersion` semantics most recent, any, not older than, and exact; whole or paginated.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hanse_base::id::Revision;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::state::State;

use crate::call::Call;
use crate::get;
use crate::response_format::ResponseFormat;
use crate::selection::{Objects, Selection};
use hanse_api_http::body::{Body, Response};
use hanse_api_http::federation::moving;
use hanse_api_http::memory;
use hanse_api_http::query::{ListOptions, RequestedRevision, RevisionMatch};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::table::ListHead;
use hanse_api_kinds::view::View;

/// One page of a list.
pub struct Page<T = (Key, Arc<Object>)> {
    pub(crate) head: ListHead,
    /// The selected objects, in the order of the response.
    pub objects: Vec<T>,
}

/// Responds with the list. For JSON clients it joins the stored bytes with commas, without parsing them.
pub(crate) async fn list(call: &Call<'_>) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = ListOptions::parse(call.query, false)?;
    let selection = Selection::parse(call.kind, &options.label_selector, &options.field_selector)?.within(call.claim);
    let selection = selection.of_active(call, &call.home.read_local());
    let page = page_of(call, &options, &selection, |_, object| Arc::clone(object)).await?;
    shown(call, &form, &page.head, page.objects).await
}

/// The response for a page.
pub async fn respond(call: &Call<'_>, form: &ResponseFormat, page: &Page) -> Result<Response, ApiError> {
    shown(call, form, &page.head, page.objects.iter().map(|(_, object)| Arc::clone(object)).collect()).await
}

async fn shown(
    call: &Call<'_>,
    form: &ResponseFormat,
    head: &ListHead,
    objects: Vec<Arc<Object>>,
) -> Result<Response, ApiError> {
    memory::reserve_list(objects.len(), || objects.iter().map(|object| object.size()).sum())?;
    form.list(Body::chunks(form.shaper.list(head, call.view.all(objects).await?)?))
}

/// Finds the objects of a page, with their keys.
pub async fn page(call: &Call<'_>, options: &ListOptions, selection: &Selection) -> Result<Page, ApiError> {
    page_of(call, options, selection, |key, object| (key.clone(), Arc::clone(object))).await
}

/// Selects the data that a page keeps of each object.
type Projection<T> = fn(&Key, &Arc<Object>) -> T;

async fn page_of<T>(
    call: &Call<'_>,
    options: &ListOptions,
    selection: &Selection,
    keep: Projection<T>,
) -> Result<Page<T>, ApiError> {
    let scope = call.scope();
    let limit = if options.limit == 0 { usize::MAX } else { usize::try_from(options.limit).unwrap_or(usize::MAX) };
    let asked =
        ListRequest { scope: &scope, selection, view: &call.view, limit, namespaced: call.kind.namespaced, keep };
    if !options.continue_token.is_empty() {
        if matches!(options.revision, RequestedRevision::Given(_)) {
            return Err(ApiError::BadRequest(
                "specifying resource version is not allowed when using continue".to_owned(),
            ));
        }
        let token = Token::decode(&options.continue_token, &scope)?;
        return continued(call, &asked, token).await;
    }
    // A paginated list at a given revision is exact, so that its other pages can be too.
    let exact =
        options.revision_match == Some(RevisionMatch::Exact) || (options.revision_match.is_none() && options.limit > 0);
    let state = get::state(call, options.revision).await?;
    let at = match options.revision {
        RequestedRevision::Given(revision) if exact => Revision(revision),
        _ => state.revision(),
    };
    let page = asked.at(&state, at, None).await?;
    page.ok_or_else(|| ApiError::Expired("The resourceVersion for the provided list is too old.".to_owned()))
}

async fn continued<T>(call: &Call<'_>, asked: &ListRequest<'_, T>, token: Token) -> Result<Page<T>, ApiError> {
    let Some(revision) = token.revision else {
        let state = call.home.read_linearizable().await?;
        let page = asked.at(&state, state.revision(), Some(&token)).await?;
        return page.ok_or_else(|| ApiError::Internal("the newest state is gone".into()));
    };
    let state = get::state(call, RequestedRevision::Given(revision.0)).await?;
    let page = asked.at(&state, revision, Some(&token)).await?;
    page.ok_or_else(|| {
        let inconsistent = Token { revision: None, ..token }.encode();
        ApiError::ExpiredContinue(
            "The provided continue parameter is too old to display a consistent list result. You can start a new list \
             without the continue parameter, or use the continue token in this response to retrieve the remainder of the \
             results. Continuing with the provided token results in an inconsistent list - objects that were created, \
             modified, or deleted between the time the first chunk was returned and now may show up in the list."
                .to_owned(),
            inconsistent,
        )
    })
}

/// The parameters of a list.
struct ListRequest<'a, T> {
    scope: &'a Scope,
    selection: &'a Selection,
    view: &'a View,
    limit: usize,
    /// Whether the objects live in namespaces.
    namespaced: bool,
    keep: Projection<T>,
}

/// The minimum number of objects to fetch at once when a selector may filter some out.
const CHUNK: usize = 1_000;

impl<T> ListRequest<'_, T> {
    /// The page of objects at `revision` that follows the token's key. `None` if that revision is no longer retained,
    /// or is from before the workspace arrived in this group.
    async fn at(&self, state: &State, revision: Revision, token: Option<&Token>) -> Result<Option<Page<T>>, ApiError> {
        if revision < state.revision() && revision < moving::arrived(state, self.scope) {
            return Ok(None);
        }
        let after = token.map(|token| &token.last);
        let is_now = revision >= state.revision() && !self.selection.needs_view(self.view);
        let held = if is_now {
            self.only(state, after)
        } else {
            let Some(seen) = self.seen(state, revision, after).await? else { return Ok(None) };
            Some(seen)
        };
        let mut found: Vec<_> = match &held {
            Some(held) => held.iter().map(|(key, object)| (key, object)).collect(),
            None => self.now(state, after),
        };
        let more = found.len() > self.limit;
        found.truncate(self.limit);
        let total = match token {
            // The previous page gives the remaining count, unless the list continues at a different revision.
            Some(token) => token.remaining.filter(|_| token.revision.is_some()),
            None if self.selection.is_everything_in(state) => state.count_at(self.scope, revision),
            None => None,
        };
        let remaining = total.and_then(|total| total.checked_sub(found.len() as u64)).filter(|_| more);
        let last = found.last().filter(|_| more).map(|(key, _)| Key::clone(key));
        let continue_token = last.map(|last| Token { revision: Some(revision), remaining, last }.encode());
        let objects = found.into_iter().map(|(key, object)| (self.keep)(key, object)).collect();
        Ok(Some(Page { head: ListHead { revision, continue_token, remaining }, objects }))
    }

    /// The limit plus one, to detect whether more objects follow.
    fn desired(&self) -> usize {
        self.limit.saturating_add(1)
    }

    fn now<'s>(&'s self, state: &'s State, after: Option<&Key>) -> Vec<(&'s Key, &'s Arc<Object>)> {
        let everything = self.selection.is_everything();
        state
            .list(self.scope, after)
            .filter(|(key, object)| everything || self.selection.wants(key, object))
            .take(self.desired())
            .collect()
    }

    /// Uses a key look-up instead of a scan if the selectors can match only one object.
    fn only(&self, state: &State, after: Option<&Key>) -> Option<Objects> {
        let (name, cluster) = (self.selection.name()?, self.scope.cluster.as_ref()?);
        let namespace = match &self.scope.namespace {
            Some(namespace) => namespace.as_str(),
            None if !self.namespaced => "",
            None => return None,
        };
        let key = Key::new(&self.scope.resource, cluster, namespace, name).ok()?;
        let object = state
            .get(&key)
            .filter(|object| after.is_none_or(|after| key > *after) && self.selection.wants(&key, object));
        Some(object.map(|object| (key, Arc::clone(object))).into_iter().collect())
    }

    /// Like [`ListRequest::now`], but at any revision, and selecting on the objects as the request sees them. `None` if the
    /// revision is no longer retained.
    async fn seen(&self, state: &State, revision: Revision, after: Option<&Key>) -> Result<Option<Objects>, ApiError> {
        let chunk = if self.selection.is_everything() { self.desired() } else { self.desired().max(CHUNK) };
        let mut after = after.cloned();
        let mut found = Vec::new();
        loop {
            let Ok(part) = state.list_at(self.scope, revision, after.as_ref(), chunk) else { return Ok(None) };
            let last = part.len() < chunk;
            after = part.last().map(|(key, _)| key.clone());
            found.extend(self.selection.chosen(self.view, part).await?);
            if last || found.len() >= self.desired() {
                found.truncate(self.desired());
                return Ok(Some(found));
            }
        }
    }
}

/// A continue token: the position after a page. Opaque to clients: base64 of `revision:remaining:key`, where only the
/// key is required.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The revision of all pages; `None` after it has expired.
    pub revision: Option<Revision>,
    /// The number of objects after the page.
    pub remaining: Option<u64>,
    /// The last object of the page.
    pub last: Key,
}

impl Token {
    /// Encodes the token as the value of `metadata.continue`, in URL-safe Base64.
    pub fn encode(&self) -> String {
        let number = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
        let head = format!("{}:{}:", number(self.revision.map(|revision| revision.0)), number(self.remaining));
        URL_SAFE_NO_PAD.encode([head.as_bytes(), self.last.as_bytes()].concat())
    }

    /// Decodes a token that was issued for the same scope.
    ///
    /// # Errors
    /// 400: the token is malformed, or belongs to another scope.
    pub fn decode(text: &str, scope: &Scope) -> Result<Self, ApiError> {
        let invalid = || {
            ApiError::BadRequest("continue key is not valid: it must be one that a list of this kind gave".to_owned())
        };
        let bytes = URL_SAFE_NO_PAD.decode(text).or(Err(invalid()))?;
        let mut parts = bytes.splitn(3, |byte| *byte == b':');
        let mut number = || -> Result<Option<u64>, ApiError> {
            let text = std::str::from_utf8(parts.next().ok_or_else(invalid)?).or(Err(invalid()))?;
            if text.is_empty() { Ok(None) } else { text.parse().map(Some).or(Err(invalid())) }
        };
        let (revision, remaining) = (number()?.map(Revision), number()?);
        let last = Key::try_from(parts.next().ok_or_else(invalid)?).or(Err(invalid()))?;
        if !scope.contains(&last) {
            return Err(invalid());
        }
        Ok(Self { revision, remaining, last })
    }
}

#[cfg(test)]
mod tests {
    use hanse_base::id::{ClusterId, Revision};
    use hanse_store::key::{Key, Scope};
    use proptest::prelude::proptest;

    use super::Token;

    fn scope(namespace: &str) -> Scope {
        Scope { resource: "configmaps".into(), cluster: ClusterId::new("root").ok(), namespace: Some(namespace.into()) }
    }

    #[test]
    fn a_token_comes_back_and_is_of_use_in_its_own_scope_only() {
        let last = Key::new("configmaps", &ClusterId::new("root").unwrap(), "n", "a:b").unwrap();
        for revision in [None, Some(Revision(7))] {
            for remaining in [None, Some(0), Some(u64::MAX)] {
                let token = Token { revision, remaining, last: last.clone() };
                assert_eq!(Token::decode(&token.encode(), &scope("n")).unwrap(), token);
                assert_eq!(Token::decode(&token.encode(), &scope("m")).unwrap_err().code(), 400);
            }
        }
    }

    proptest! {
        #[test]
        fn no_token_panics(text in "\\PC{0,40}", bytes in proptest::collection::vec(0_u8.., 0..40)) {
            drop(Token::decode(&text, &scope("n")));
            let encoded = base64::Engine::encode(&base64::engine::general_purpose::URL_SAFE_NO_PAD, &bytes);
            drop(Token::decode(&encoded, &scope("n")));
        }
    }
}
