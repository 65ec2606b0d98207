//! BrokerRegistration: a broker process registers with the active controller (KIP-631).

use host::Host;
use model::{BrokerEpoch, BrokerId, Endpoint, MetadataVersion, MetadataVersions};
use protocol::ErrorCode;
use protocol::messages::broker_registration_request::Listener;
use protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse, directory_id};
use roles::controller::{Command, NamedEndpoint, Refusal, Registrant, Reply};

use crate::api::discovery::api_versions::versions;
use crate::api::{Handler, RequestContext};
use crate::cluster::errors::submit_code;
use crate::cluster::metadata::SubmitError;
use crate::cluster::{Cluster, registered_settings};
use crate::disks::directory_epochs;

impl Handler for BrokerRegistrationRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> BrokerRegistrationResponse {
        let cluster = &context.services.cluster;
        let response = BrokerRegistrationResponse::default().with_broker_epoch(-1);
        match register(cluster, request).await {
            Ok(epoch) => response.with_broker_epoch(epoch),
            Err(code) => response.with_error_code(code),
        }
    }
}

async fn register<H: Host>(cluster: &Cluster<H>, request: BrokerRegistrationRequest) -> Result<i64, i16> {
    if request.cluster_id.as_str() != cluster.id.0 {
        return Err(ErrorCode::InconsistentClusterId.code());
    }
    let endpoint = |listener: &Listener| Endpoint::new(listener.host.to_string(), listener.port);
    let listener = request.listeners.first().ok_or(ErrorCode::InvalidRegistration.code())?;
    let named = |listener: &Listener| NamedEndpoint { name: listener.name.to_string(), endpoint: endpoint(listener) };
    let has_several = 1 < request.listeners.len();
    let feature = request.features.iter().find(|feature| feature.name.as_str() == MetadataVersion::FEATURE);
    let versions = match feature {
        Some(feature) => versions(feature.min_supported_version, feature.max_supported_version)
            .ok_or(ErrorCode::InvalidRegistration.code())?,
        None => MetadataVersions::default(),
    };
    let (settings, conflicts) = registered_settings::read(&request, &cluster.config);
    let registrant = Registrant {
        broker: BrokerId(request.broker_id.0),
        incarnation: request.incarnation_id.as_u128(),
        endpoint: endpoint(listener),
        listeners: request.listeners.iter().filter(|_| has_several).map(named).collect(),
        rack: request.rack.map(|rack| rack.to_string()),
        versions,
        previous_epoch: Some(BrokerEpoch(request.previous_broker_epoch)).filter(|epoch| 0 <= epoch.0),
        directories: request.log_dirs.into_iter().filter_map(directory_id).collect(),
        directory_epochs: directory_epochs::from_tagged_fields(&request.unknown_tagged_fields),
        is_controller: cluster.process.lock().incarnation == Some(request.incarnation_id.as_u128()),
    };
    match cluster.metadata.submit_with(Command::RegisterBroker(registrant), settings).await {
        Ok(Reply::Registered { epoch }) => {
            for conflict in conflicts {
                tracing::warn!(
                    "broker {} has registered, and {conflict}; set the key on all nodes",
                    request.broker_id.0
                );
            }
            Ok(epoch.0)
        }
        Ok(_) => Err(ErrorCode::UnknownServerError.code()),
        Err(error) => {
            if let SubmitError::Refused(Refusal::UnsupportedVersion(why)) = &error {
                tracing::warn!(
                    broker = request.broker_id.0,
                    reason = why,
                    "broker registration refused: unsupported version"
                );
            }
            Err(submit_code(&error))
        }
    }
}
