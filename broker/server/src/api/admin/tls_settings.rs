//! Dynamic changes to the stores of a listener. Only the broker itself can read them, so it checks them before the
//! controller stores the settings.

use host::Host;
use roles::controller::{ConfigChanges, ConfigOperation, ConfigResource, Refusal, is_tls_setting};

use crate::api::RequestContext;

pub(super) fn check<H: Host>(
    context: &RequestContext<H>,
    resource: &ConfigResource,
    changes: &ConfigChanges,
) -> Result<(), Refusal> {
    let (services, own) = (&context.services, context.services.config.node_id);
    let ConfigResource::Broker(Some(broker)) = *resource else { return Ok(()) };
    // `None` takes a key back to the file's value.
    let mut requested: Vec<(&str, Option<&str>)> = match changes {
        ConfigChanges::Whole(settings) => settings.iter().map(|(name, value)| (&**name, value.as_deref())).collect(),
        ConfigChanges::Single(operations) => {
            let with_value = operations.iter().map(|(name, operation)| match operation {
                ConfigOperation::Set(text) => (&**name, Some(&**text)),
                _ => (&**name, None),
            });
            with_value.collect()
        }
    };
    let image = services.cluster.metadata.newest_known();
    if let ConfigChanges::Whole(settings) = changes {
        let omitted =
            image.broker_configs_of(Some(broker)).filter(|(name, _)| settings.iter().all(|(key, _)| key != name));
        requested.extend(omitted.map(|(name, _)| (name, None)));
    }
    requested.retain(|(name, _)| is_tls_setting(name));
    if requested.is_empty() || context.session.is_forwarded {
        return Ok(());
    }
    super::config_resource::check_is_own(own, &broker.to_string())?;
    let mut config = (*services.config).clone();
    let stays = |name: &str| requested.iter().all(|(key, _)| *key != name);
    let kept = image.broker_configs_of(Some(own)).filter(|(name, _)| is_tls_setting(name) && stays(name));
    for (name, value) in kept.chain(requested.iter().filter_map(|&(name, value)| Some((name, value?)))) {
        config.security.settings.set(name, value.trim());
    }
    let keys: Vec<&str> = requested.iter().map(|(name, _)| *name).collect();
    let certificates = &services.authentication.certificates;
    certificates.check(&config, &services.host, &keys).map_err(Refusal::InvalidRequest)?;
    // Setting the same path again writes no record, and still asks for a reload.
    certificates.refresh(&services.config.with_dynamic_settings(&image), &services.host);
    Ok(())
}
