//! DescribeClientQuotas and AlterClientQuotas (KIP-546).

use host::Host;
use model::sorted::SortedMap;
use model::{QuotaEntity, Rate};
use protocol::messages::describe_client_quotas_request::ComponentData;
use protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
    alter_client_quotas_request, alter_client_quotas_response, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterSecurity, QuotaChange};

use super::{Changed, alter, code_and_message, invalid, wait_until_enforced};
use crate::api::forward::ApiError;
use crate::api::{Handler, RequestContext};

/// How a component of a filter matches entities.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

impl Handler for DescribeClientQuotasRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeClientQuotasResponse {
        let response = DescribeClientQuotasResponse::default();
        if let Err((code, message)) = check_filter(&request.components) {
            return response.with_error_code(code.code()).with_error_message(Some(string(message))).with_entries(None);
        }
        let image = context.services.cluster.metadata.image();
        let mut entries: SortedMap<&QuotaEntity, Vec<ValueData>> = SortedMap::new();
        for (key, of_key) in image.security.quotas.iter() {
            for (entity, &rate) in of_key.iter().filter(|(entity, _)| matches(&request, entity)) {
                entries
                    .entry(entity)
                    .or_default()
                    .push(ValueData::default().with_key(string(key.name())).with_value(rate.into()));
            }
        }
        let entries = entries.into_iter().map(|(entity, values)| {
            let parts = entity.parts().map(|(kind, name)| {
                EntityData::default().with_entity_type(string(kind)).with_entity_name(name.as_wire().map(string))
            });
            EntryData::default().with_entity(parts.collect()).with_values(values)
        });
        response.with_entries(Some(entries.collect()))
    }
}

fn matches(filter: &DescribeClientQuotasRequest, entity: &QuotaEntity) -> bool {
    let has = |component: &ComponentData| {
        let has_name = |name| component.match_type == ANY || name == component._match.as_deref();
        entity.parts().any(|(kind, name)| kind == component.entity_type.as_str() && has_name(name.as_wire()))
    };
    filter.components.iter().all(has) && (!filter.strict || entity.parts().count() == filter.components.len())
}

fn check_filter(components: &[ComponentData]) -> Result<(), (ErrorCode, &'static str)> {
    let invalid = |message| Err((ErrorCode::InvalidRequest, message));
    let mut types = Vec::new();
    for component in components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() || types.contains(&kind) {
            return invalid("an entity type is empty or repeated");
        }
        if !QuotaEntity::TYPES.contains(&kind) {
            return Err((ErrorCode::UnsupportedVersion, "the entity type must be user, client-id or ip"));
        }
        if !matches!((component.match_type, &component._match), (EXACT, Some(_)) | (DEFAULT | ANY, None)) {
            return invalid("the match type must be 0 with a name, or 1 or 2 without one");
        }
        types.push(kind);
    }
    if 1 < types.len() && types.contains(&"ip") {
        invalid("ip cannot be combined with other entity types")
    } else {
        Ok(())
    }
}

impl Handler for AlterClientQuotasRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterClientQuotasResponse {
        let (changes, validate_only): (Vec<_>, _) =
            (request.entries.iter().map(parse).collect(), request.validate_only);
        let command = |changes| AlterSecurity::Quotas { changes, validate_only };
        let altered = alter(context, &request, changes.clone(), command, |results| respond(&request, results));
        let response = altered.await.unwrap_or_else(|error| refuse_all(&request, &error));
        wait_until_enforced(context, |security| {
            let done = changes
                .iter()
                .zip(&response.entries)
                .filter(|(_, entry)| entry.error_code == NO_ERROR && !validate_only);
            done.flat_map(|(change, _)| change).all(|QuotaChange { entity, rates }| {
                rates
                    .iter()
                    .all(|(key, rate)| security.quotas.get(key).and_then(|all| all.get(entity)) == rate.as_ref())
            })
        })
        .await;
        response
    }
}

fn parse(entry: &alter_client_quotas_request::EntryData) -> Result<QuotaChange, ApiError> {
    let parts = entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
    let rates = entry.ops.iter().filter_map(|operation| match (operation.key.parse(), operation.remove) {
        (Ok(key), remove) => Some(Ok((key, (!remove).then(|| Rate::from(operation.value))))),
        // Any key can be removed, as in Kafka.
        (Err(_), true) => None,
        (Err(why), false) => Some(Err(invalid(why))),
    });
    Ok(QuotaChange {
        entity: QuotaEntity::from_parts(parts).map_err(invalid)?,
        rates: rates.collect::<Result<_, _>>()?,
    })
}

fn respond(
    request: &AlterClientQuotasRequest,
    results: impl IntoIterator<Item = Changed>,
) -> AlterClientQuotasResponse {
    use alter_client_quotas_response::{EntityData, EntryData};

    let entries = request.entries.iter().zip(results).map(|(entry, result)| {
        let (code, message) = code_and_message(&result);
        let parts = entry.entity.iter().map(|part| {
            EntityData::default().with_entity_type(part.entity_type.clone()).with_entity_name(part.entity_name.clone())
        });
        EntryData::default().with_entity(parts.collect()).with_error_code(code).with_error_message(message)
    });
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}

pub(in crate::api) fn refuse_all(request: &AlterClientQuotasRequest, error: &ApiError) -> AlterClientQuotasResponse {
    respond(request, std::iter::repeat(Err(error.clone())))
}
