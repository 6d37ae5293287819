//! POST: creates an object, and the objects that come with it, in one transaction.

use bytes::Bytes;
use hanse_schema::metadata;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::txn::{Operation, Outcome, Refusal, Txn};
use http::StatusCode;

use crate::body::decoded;
use crate::call::Call;
use crate::namespace_defaults::NamespaceTemplate;
use crate::response_format::ResponseFormat;
use crate::write::{Desired, Write, WriteResult};
use hanse_api_admission::budget::BudgetMode;
use hanse_api_admission::write_rules;
use hanse_api_http::body::Response;
use hanse_api_http::limits::ATTEMPTS_MAX;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::response;
use hanse_api_http::status::{ApiError, Subject};
use hanse_api_kinds::crds::StatusCommit;
use hanse_api_kinds::stored_object;
use hanse_api_kinds::stored_object::stored;

/// Creates the object in the body.
pub(crate) async fn create(call: &Call<'_>, body: Bytes) -> Result<Response, ApiError> {
    let form = ResponseFormat::of(call)?;
    let options = WriteOptions::parse(call.query, "CreateOptions")?;
    write_rules::may_create(call)?;
    let (object, warnings) = decoded(call, &body, options.field_validation)?;
    if !metadata::resource_version(&object).is_empty() {
        return Err(ApiError::BadRequest("resourceVersion should not be set on objects to be created".to_owned()));
    }
    let created = match store_new(call, Desired { object, warnings, managed: false }, &options).await {
        Err(ApiError::AlreadyExists(taken)) => return Err(taken_by(call, taken).await),
        created => created?,
    };
    let mut response = form.object(StatusCode::CREATED, &created.bytes)?;
    response::warn(&mut response, &created.warnings);
    Ok(response)
}

/// The error for a taken name. As upstream, it says if the existing object is terminating, because users then wait for
/// the name.
async fn taken_by(call: &Call<'_>, taken: Subject) -> ApiError {
    if let (Ok(key), Ok(state)) = (call.key(&taken.name), call.home.read_linearizable().await)
        && state.get(&key).is_some_and(|object| object.deleting())
    {
        return ApiError::StillLeaving(taken);
    }
    ApiError::AlreadyExists(taken)
}

/// Checks a new object and stores it. Retries with another name if a generated one is taken, but not a given one.
pub(crate) async fn store_new(
    call: &Call<'_>,
    desired: Desired,
    options: &WriteOptions,
) -> Result<WriteResult, ApiError> {
    let prefix = metadata::generate_name(&desired.object).to_owned();
    let generated = metadata::name(&desired.object).is_empty() && !prefix.is_empty();
    let mut write = Write::begin((call, options), None, desired).await?;
    // An attempt writes into the object what holds only for its own commit. Text is a tenth of a clone's size.
    let admitted = write.object().to_string();
    let mut is_contended = false;
    for attempt in 0..ATTEMPTS_MAX {
        if attempt > 0 {
            *write.object_mut() = stored_object::parsed(admitted.as_bytes())?;
        }
        if generated || attempt > 0 {
            write.renew(generated.then(|| generated_name(call, &prefix)).as_deref());
        }
        let settled = write.check().await?;
        let key = call.key(metadata::name(write.object()))?;
        let draft = write.encode().await?;
        is_contended = false;
        match propose(call, &key, draft, settled, options.dry_run).await {
            Err(ApiError::AlreadyExists(_)) if generated => {}
            Err(ApiError::Conflict(..)) => is_contended = true,
            Ok(bytes) => {
                return Ok(WriteResult { bytes: call.view.written(bytes).await?, warnings: write.into_warnings() });
            }
            Err(failure) => return Err(failure),
        }
    }
    if is_contended {
        return Err(ApiError::Unavailable(
            "others write definitions or bindings here all the time, please try again".to_owned(),
        ));
    }
    Err(ApiError::GenerateNameConflict(call.subject(metadata::name(write.object()))))
}

async fn propose(
    call: &Call<'_>,
    key: &Key,
    draft: Draft,
    StatusCommit { conditions, operations: beside, lock: _lock }: StatusCommit,
    dry_run: bool,
) -> Result<Bytes, ApiError> {
    let mut preconditions = write_rules::create_preconditions(call, key)?;
    let own = (!conditions.is_empty()).then(|| preconditions.clone());
    preconditions.extend(conditions);
    let mut operations = vec![Operation::Put(key.clone(), draft.clone())];
    operations.extend(beside);
    if write_rules::is_namespace(call.kind) {
        let (cluster, now) = (key.cluster(), call.now_text());
        let beginning = NamespaceTemplate { cluster: &cluster, root_ca: &call.services.root_ca, now: &now };
        let objects = beginning.objects(key.name(), &*call.services.random)?;
        operations.extend(objects.into_iter().map(|(key, draft)| Operation::Put(key, draft)));
    }
    if dry_run {
        let state = call.home.read_linearizable().await?;
        let rehearsed = state.rehearse(&preconditions).and_then(|()| BudgetMode::Full.check(call, &state, &operations));
        return rehearsed.map_or_else(
            |refusal| Err(write_rules::refused(call, key, refusal)),
            |()| stored_object::unstored(&draft),
        );
    }
    let txn = Txn { time_ms: call.now_ms(), preconditions, operations };
    match BudgetMode::Full.submit(call, txn).await? {
        Outcome::Done { first, .. } => stored(&draft, first),
        Outcome::Refused(refusal) => {
            // An input of the object's status changed meanwhile. Report a conflict, so that the next attempt recomputes
            // it.
            let is_final =
                matches!(refusal, Refusal::OverQuota { .. } | Refusal::OverBudget(_) | Refusal::Malformed { .. });
            if let Some(own) = own.filter(|_| !is_final)
                && call.home.read_linearizable().await?.rehearse(&own).is_ok()
            {
                return Err(write_rules::modified(call.subject(key.name())));
            }
            Err(write_rules::refused(call, key, refusal))
        }
    }
}

/// Upstream's alphabet: no vowels, to avoid words, and no look-alike characters.
const NAME_ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
const NAME_SUFFIX_LENGTH: usize = 5;
const GENERATED_NAME_BYTES_MAX: usize = 63;

/// The prefix and five random characters.
pub fn generated_name(call: &Call<'_>, prefix: &str) -> String {
    let mut end = prefix.len().min(GENERATED_NAME_BYTES_MAX - NAME_SUFFIX_LENGTH);
    while !prefix.is_char_boundary(end) {
        end -= 1;
    }
    let prefix = prefix.get(..end).unwrap_or_default();
    format!("{prefix}{}", call.services.random.text(NAME_ALPHABET, NAME_SUFFIX_LENGTH))
}
