//! The CEL variable `authorizer` of policies and match conditions. It applies the same rules as request authorization,
//! read from the local replica.

use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_cel::value::authorizer::{Authorizer, Decision, Question, Target};

use hanse_api_authn::user::User;
use hanse_api_authz::decision::Rights;
use hanse_api_authz::rule::Action;
use hanse_api_context::Context;
use hanse_api_context::services::Services;

struct RequestAuthorizer {
    services: Arc<Services>,
    cluster: Option<ClusterId>,
    user: User,
}

/// The authorizer for the user and the logical cluster of a request.
pub(crate) fn of(context: &Context<'_>) -> Arc<dyn Authorizer> {
    Arc::new(RequestAuthorizer {
        services: Arc::clone(context.services),
        cluster: context.cluster.cloned(),
        user: context.user.clone(),
    })
}

impl Authorizer for RequestAuthorizer {
    fn authorize(&self, question: &Question) -> Decision {
        let account = question.service_account.as_ref().map(|(namespace, name)| User::account(namespace, name));
        let action = match &question.target {
            Target::Path(path) => Action::on_path(&question.verb, path),
            Target::Resource(target) => Action {
                subresource: &target.subresource,
                namespace: &target.namespace,
                ..Action::new(&question.verb, &target.group, &target.resource, &target.name)
            },
        };
        let allowed = self.cluster.as_ref().is_some_and(|cluster| {
            let policy = self.services.policies.held(&self.services.federation.local().read_local(), cluster);
            Rights::of(account.as_ref().unwrap_or(&self.user), &policy).allow(&action)
        });
        Decision { allowed, reason: Box::default(), error: None }
    }
}
