//! The files of `broker cluster --secure`: certificates, passwords, and the settings of brokers and clients.
#![allow(clippy::disallowed_methods, reason = "these files are the operator's, not a broker's")]

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use host::Host;
use host::real::RealHost;
use model::ScramMechanism;
use server::{Config, Mechanism, Protocol};
use tls::generate::Authority;

const MECHANISM: Mechanism = Mechanism::Scram(ScramMechanism::Sha512);
const PROTOCOL: Protocol = Protocol::SaslSsl;
/// The two super users.
const NODE: &str = "node";
const ADMIN: &str = "admin";

pub(super) struct Secrets {
    directory: PathBuf,
    node_password: String,
    admin_password: String,
}

/// Writes a file that only its owner can read.
pub(super) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?.write_all(text.as_bytes())
}

/// The settings of the administrator for Java clients and for this binary.
pub(super) fn client_file(data: &Path) -> PathBuf {
    data.join("admin.properties")
}

impl Secrets {
    /// Creates what is missing in `data`, and writes the clients' files.
    pub(super) fn open(data: &Path) -> io::Result<Secrets> {
        let (directory, host) = (data.join("security"), RealHost::new(data)?);
        fs::create_dir_all(&directory)?;
        let [truststore, keystore] = ["ca.pem", "broker.pem"].map(|name| directory.join(name));
        if !truststore.exists() || !keystore.exists() {
            let authority = Authority::new("Local cluster authority").map_err(io::Error::other)?;
            write_private(
                &keystore,
                &authority.keystore("localhost", &["localhost", "127.0.0.1", "::1"]).map_err(io::Error::other)?,
            )?;
            fs::write(&truststore, authority.truststore())?;
        }
        let password = |user: &str| {
            let file = directory.join(format!("{user}.password"));
            if !file.exists() {
                write_private(&file, &format!("{:016x}{:016x}\n", host.entropy(), host.entropy()))?;
            }
            fs::read_to_string(file).map(|text| text.trim().to_owned())
        };
        let secrets = Secrets { node_password: password(NODE)?, admin_password: password(ADMIN)?, directory };
        let (common, truststore) = (
            format!("security.protocol={}\nsasl.mechanism={}\n", PROTOCOL.name(), MECHANISM.name()),
            truststore.display(),
        );
        let (jaas, password) = (jaas(ADMIN, &secrets.admin_password), &secrets.admin_password);
        let escaped = truststore.to_string().replace('\\', "\\\\");
        write_private(
            &client_file(data),
            &format!("{common}sasl.jaas.config={jaas}\nssl.truststore.type=PEM\nssl.truststore.location={escaped}\n"),
        )?;
        let librdkafka =
            format!("{common}sasl.username={ADMIN}\nsasl.password={password}\nssl.ca.location={truststore}\n");
        write_private(&data.join("admin-librdkafka.conf"), &librdkafka)?;
        Ok(secrets)
    }

    /// Secures the only listener of `config`. Returns the TOML lines with secrets, which `render` leaves out.
    pub(super) fn apply(&self, config: &mut Config) -> String {
        config.listener_name = PROTOCOL.name().into();
        let security = &mut config.security;
        security.protocols.insert(PROTOCOL.name().into(), PROTOCOL);
        (security.has_authorizer, security.super_users) =
            (true, [NODE, ADMIN].map(|user| format!("User:{user}")).into());
        for (key, name) in [("ssl.keystore.location", "broker.pem"), ("ssl.truststore.location", "ca.pem")] {
            security.settings.set(key, self.directory.join(name).display().to_string());
        }
        security.settings.set("sasl.enabled.mechanisms", ScramMechanism::ALL.map(ScramMechanism::name).join(","));
        security.settings.set("sasl.mechanism.inter.broker.protocol", MECHANISM.name());
        let users = [(NODE, &self.node_password), (ADMIN, &self.admin_password)];
        let users = users.map(|(name, password)| format!("{}=[name={name},password={password}]", MECHANISM.name()));
        let [jaas, users] = [jaas(NODE, &self.node_password), users.join(",")].map(toml::Value::from);
        format!("sasl.jaas.config = {jaas}\nsasl.scram.initial.credentials = {users}\n")
    }
}

fn jaas(user: &str, password: &str) -> String {
    format!("{} required username=\"{user}\" password=\"{password}\";", MECHANISM.login_module())
}
