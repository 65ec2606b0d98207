//! Config providers, the variables of other images, and secrets in errors.

use config::Sources;

use crate::support::{file, properties, refused, warned};

const PROVIDERS: &str = "config.providers=e,f,d
config.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.d.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.d.param.allowed.paths=/mounted
";

fn provided(line: &str) -> Sources {
    let environment = [("COUNT", "7"), ("WORD", "hunter2"), ("ODD", "${e:WORD}")];
    Sources {
        environment: environment.map(|(name, value)| (name.into(), value.into())).into(),
        read_file: Some(|path| match path {
            "/racks" => Ok(b"own=first\nown=east".into()),
            "/mounted/zone" | "/zone" => Ok(b"b".into()),
            _ => Err(std::io::ErrorKind::NotFound.into()),
        }),
        ..properties(format!("{PROVIDERS}{line}"))
    }
}

#[test]
fn placeholders_are_expanded_once_in_any_key() {
    let text =
        "num.partitions=${e:COUNT}\nbroker.rack=${f:/racks:own}-${d:/mounted:zone}\nsasl.oauthbearer.scope=${e:ODD}";
    let config = warned(provided(text), &[]);
    assert_eq!((config.default_partitions, config.rack.as_deref()), (7, Some("east-b")));
    assert_eq!(config.security.settings.public().next(), Some(("sasl.oauthbearer.scope", Some("${e:WORD}"))));
}

#[test]
fn an_unresolved_placeholder_is_an_error() {
    for (placeholder, cause) in [
        ("${WORD}", "does not begin with one of config.providers"),
        ("${e:OTHER}", "the variable OTHER is not set"),
        ("${f:/racks:other}", "has no key other"),
        ("${d:/mounted:other}", "cannot read"),
        ("${d:/mounted/..:zone}", "does not allow"),
        ("${d:/mounted:../zone}", "is not a file name"),
    ] {
        refused(provided(&format!("ssl.key.password={placeholder}")), &["server.properties:6", cause]);
    }
    refused(file("node.toml", "super.users = \"User:${ADMIN}\""), &["placeholder"]);
}

#[test]
fn security_variables_of_other_images_are_errors() {
    let with =
        |name: &str, value: &str| Sources { environment: vec![(name.into(), value.into())], ..Sources::default() };
    for (name, value) in [
        ("KAFKA_CFG_AUTHORIZER_CLASS_NAME", "StandardAuthorizer"),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENT:SASL_SSL"),
        ("KAFKA_CLIENT_USERS", "alice"),
        ("KAFKA_TLS_EXTERNAL_CLIENT_AUTH", "required"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "node.jks"),
    ] {
        refused(with(name, value), &[name, "scripts of a Kafka image"]);
    }
    warned(with("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENT:PLAINTEXT,SSL:SSL"), &["remove CFG_"]);
}

#[test]
fn no_error_or_warning_has_a_secret() {
    let overridden = |argument: &str| Sources { overrides: vec![argument.into()], ..Sources::default() };
    for sources in [
        properties("sasl.jaas.config=a.B required\n  user_admin=\"hunter2\";"),
        properties("ssl.key.password=\nhunter2"),
        properties("ssl.key.password=\nmy.hunter2"),
        properties("ssl.key.passwordhunter2"),
        properties("ssl.key.pasword=hunter2"),
        properties("# the password was hunter2\nnum.partitions=many"),
        properties("num.partitions=1\\\nssl.key.password=hunter2"),
        properties("ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nhunter2=="),
        file("node.toml", "ssl.key.password = \"\"\"\nhunter2"),
        provided("num.partitions=${e:WORD}"),
        provided("ssl.key.password=${hunter2}"),
        overridden("ssl.key.password:hunter2=="),
        overridden("hunter2"),
    ] {
        let printed = sources.read().map_or_else(|error| error.report(false), |loaded| loaded.warnings.join("\n"));
        assert!(!printed.is_empty() && !printed.contains("hunter2"), "{printed}");
    }
}
