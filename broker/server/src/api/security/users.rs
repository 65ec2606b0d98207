//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554).

use host::Host;
use model::sorted::{SortedMap, SortedSet};
use model::{ScramCredential, ScramMechanism};
use protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse, StrBytes, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterSecurity, CredentialRecord, repeated};
use security::scram;

use super::{Changed, alter, code_and_message, wait_until_enforced};
use crate::api::forward::ApiError;
use crate::api::{Handler, RequestContext};

impl Handler for DescribeUserScramCredentialsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeUserScramCredentialsResponse {
        let security = &context.services.cluster.metadata.image().security;
        let requested = request.users.iter().flatten().map(|user| user.name.as_str());
        let (twice, mut users): (_, SortedSet<&str>) = (repeated(requested.clone()), requested.collect());
        if users.is_empty() {
            users.extend(security.credentials.keys().map(|(user, _)| user.as_str()));
        }
        let results = users.into_iter().map(|user| {
            let infos = ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
                let iterations = security.credential(user, mechanism)?.iterations;
                Some(CredentialInfo::default().with_mechanism(mechanism.code()).with_iterations(iterations))
            });
            let result = DescribeUserScramCredentialsResult::default().with_user(string(user));
            let (error, message) = match infos.collect::<Vec<_>>() {
                _ if twice.contains(user) => (ErrorCode::DuplicateResource, "duplicate user in the request"),
                infos if infos.is_empty() => (ErrorCode::ResourceNotFound, "the user has no credentials"),
                infos => return result.with_credential_infos(infos),
            };
            result.with_error_code(error.code()).with_error_message(Some(string(message)))
        });
        DescribeUserScramCredentialsResponse::default().with_results(results.collect())
    }
}

impl Handler for AlterUserScramCredentialsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterUserScramCredentialsResponse {
        let twice = repeated(users(&request));
        let record = |user: &StrBytes, mechanism, credential: &dyn Fn(ScramMechanism) -> Option<ScramCredential>| {
            let error = |code: ErrorCode, message: &str| ApiError { code: code.code(), message: message.into() };
            if twice.contains(user) {
                return Err(error(ErrorCode::DuplicateResource, "a request can alter only one credential of a user"));
            }
            let mechanism = ScramMechanism::from_code(mechanism);
            let mechanism =
                mechanism.ok_or_else(|| error(ErrorCode::UnsupportedSaslMechanism, "unknown SCRAM mechanism"))?;
            Ok(CredentialRecord { user: user.to_string(), mechanism, credential: credential(mechanism) })
        };
        let deletions = request.deletions.iter().map(|one| record(&one.name, one.mechanism, &|_| None));
        let upsertions = request.upsertions.iter().map(|one| {
            let credential =
                |mechanism| Some(scram::credential(mechanism, &one.salted_password, &one.salt, one.iterations));
            record(&one.name, one.mechanism, &credential)
        });
        let records: Vec<_> = deletions.chain(upsertions).collect();
        let altered =
            alter(context, &request, records.clone(), AlterSecurity::Credentials, |results| respond(&request, results));
        let response = altered.await.unwrap_or_else(|error| refuse_all(&request, &error));
        let done: SortedSet<&str> =
            response.results.iter().filter(|one| one.error_code == NO_ERROR).map(|one| &*one.user).collect();
        wait_until_enforced(context, |security| {
            let mut done = records.iter().flatten().filter(|record| done.contains(&*record.user));
            done.all(|record| security.credential(&record.user, record.mechanism) == record.credential.as_ref())
        })
        .await;
        response
    }
}

/// In the order of the results.
fn users(request: &AlterUserScramCredentialsRequest) -> impl Iterator<Item = &StrBytes> {
    request.deletions.iter().map(|one| &one.name).chain(request.upsertions.iter().map(|one| &one.name))
}

fn respond(
    request: &AlterUserScramCredentialsRequest,
    results: impl IntoIterator<Item = Changed>,
) -> AlterUserScramCredentialsResponse {
    let by_user: SortedMap<_, _> = users(request).zip(results).collect();
    let results = by_user.into_iter().map(|(user, result)| {
        let (code, message) = code_and_message(&result);
        AlterUserScramCredentialsResult::default()
            .with_user(user.clone())
            .with_error_code(code)
            .with_error_message(message)
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}

pub(in crate::api) fn refuse_all(
    request: &AlterUserScramCredentialsRequest,
    error: &ApiError,
) -> AlterUserScramCredentialsResponse {
    respond(request, std::iter::repeat(Err(error.clone())))
}
