//! The configuration of a running node: its own, overridden by the dynamic settings in the cluster's metadata.

use roles::controller::{DYNAMIC_KEYS, Image, is_tls_setting};

use crate::Config;
use crate::keys::{Key, Shape};

impl Config {
    /// This configuration with the settings of [`DYNAMIC_KEYS`] that were made for this node or for the cluster, and
    /// with those of its listeners' stores.
    #[must_use]
    pub fn with_dynamic_settings(&self, image: &Image) -> Config {
        let mut config = self.clone();
        for (name, _) in DYNAMIC_KEYS {
            let value = image.broker_config(Some(self.node_id), name).or_else(|| image.broker_config(None, name));
            // A controller of another release may have allowed a value that this one does not.
            if let Some(value) = value.and_then(|value| value.parse().ok())
                && let Some(Key { shape: Shape::Integer { from, to, set, .. }, .. }) = Key::named(name)
            {
                set(&mut config, i64::clamp(value, from, to));
            }
        }
        for (name, value) in image.broker_configs_of(Some(self.node_id)).filter(|(name, _)| is_tls_setting(name)) {
            config.security.settings.set(name, value);
        }
        config
    }
}

#[cfg(test)]
mod tests {
    use model::BrokerId;
    use roles::controller::{BrokerConfig, Kind, Record};

    use super::*;

    #[test]
    fn every_dynamic_key_has_the_range_of_the_file() {
        for (name, kind) in DYNAMIC_KEYS {
            let Some(Key { shape: Shape::Integer { unit, from, to, .. }, .. }) = Key::named(name) else { panic!() };
            assert_eq!(kind, Kind::Integer { unit, from, to }, "{name}");
        }
    }

    #[test]
    fn a_broker_setting_overrides_the_cluster_default_which_overrides_the_file() {
        let (config, mut image) = (Config { connections_max: 5, ..Config::default() }, Image::default());
        assert_eq!(config.with_dynamic_settings(&image), config);
        for (broker, value, expected) in [(Some(2), "6", 5), (None, "7", 7), (Some(1), "8", 8), (None, "9", 8)] {
            let (broker, name, value) = (broker.map(BrokerId), "max.connections".into(), Some(value.into()));
            image.apply(&Record::BrokerConfig(BrokerConfig { broker, name, value }));
            assert_eq!(config.with_dynamic_settings(&image).connections_max, expected);
        }
    }
}
