//! TLS and SASL for a served cluster, and the files that its clients need.
#![allow(clippy::disallowed_methods, reason = "real files, for real clients")]

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use miette::{IntoDiagnostic, WrapErr, bail, miette};
use model::sorted::SortedSet;
use model::{ClientAuth, ScramMechanism, Secret, Store, TlsSettings};
use security::jwt::Keys;
use security::{ANONYMOUS, Mechanism, Protocol};
use tls_core::generate::Authority;

use crate::serve::Terminator;

const MECHANISM: Mechanism = Mechanism::Scram(ScramMechanism::Sha512);

/// `docs/serve.md` describes each option.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Security {
    /// The `security.protocol` that clients must use.
    pub protocol: Protocol,
    /// Each is `NAME=PASSWORD`.
    pub users: Vec<String>,
    /// Where the certificates and each user's client settings are written.
    pub client_files: PathBuf,
    /// The keys that sign OAUTHBEARER tokens. Without them, unsigned tokens are accepted.
    pub jwks: Option<PathBuf>,
    /// Accepted `aud` claims of OAUTHBEARER tokens.
    pub audiences: Vec<String>,
}

impl Security {
    /// Uses `trial-clients` for client files, and no JWKS.
    pub fn new(protocol: Protocol, users: Vec<String>) -> Security {
        Security { protocol, users, client_files: "trial-clients".into(), jwks: None, audiences: Vec::new() }
    }

    /// # Errors
    /// If it is not the name of a protocol with TLS or SASL.
    pub fn protocol(name: &str) -> Result<Protocol, String> {
        let protocol = Protocol::named(name).filter(|protocol| *protocol != Protocol::Plaintext);
        protocol.ok_or_else(|| "write SSL, SASL_PLAINTEXT or SASL_SSL".into())
    }

    /// Writes the clients' files, and returns the users' names and their terminator. They connect to one of `hosts`.
    ///
    /// # Errors
    /// If a user or the keys are not valid, or a file cannot be written.
    pub fn prepare(&self, hosts: &[&str]) -> miette::Result<(Vec<String>, Terminator)> {
        let protocol = self.protocol;
        let users = self.parsed_users()?;
        let keys = self.jwks.as_deref().map(read_keys).transpose()?;
        let authority = Authority::new("trial serve").map_err(|why| miette!("{why}"))?;
        let truststore = protocol.has_tls().then(|| self.write("ca.pem", &authority.truststore())).transpose()?;
        for (user, password) in &users {
            let keystore =
                || self.write(&format!("{user}.pem"), &authority.keystore(user, &[]).map_err(|why| miette!("{why}"))?);
            let keystore = (protocol == Protocol::Ssl).then(keystore).transpose()?;
            let [java, librdkafka] =
                client_settings(protocol, user, password.expose(), truststore.as_deref(), keystore.as_deref());
            self.write(&format!("{user}.properties"), &java)?;
            self.write(&format!("{user}-librdkafka.conf"), &librdkafka)?;
        }
        let server =
            protocol.has_tls().then(|| server(&authority, hosts)).transpose().map_err(|why| miette!("{why}"))?;
        let names = users.iter().map(|(user, _)| user.clone()).collect();
        let terminator = Terminator::new(server, protocol.has_sasl(), users).into_diagnostic()?;
        Ok((names, terminator.with_token_keys(keys.unwrap_or(Keys::Unsecured), self.audiences.clone())))
    }

    /// Not left to clap, whose errors repeat the value.
    fn parsed_users(&self) -> miette::Result<Vec<(String, Secret)>> {
        let (mut users, mut names) = (Vec::new(), SortedSet::from([ANONYMOUS, "ca"]));
        for (text, place) in self.users.iter().zip(1..) {
            let (name, password) = text.split_once('=').unwrap_or_default();
            let is_name =
                (1..=64).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
            let is_password =
                !password.is_empty() && password.chars().all(|c| c.is_ascii_graphic() && !"\"\\".contains(c));
            if !is_name || !is_password || !names.insert(name) {
                let help =
                    "write NAME=PASSWORD: a new name of letters, digits, - and _, and ASCII without spaces, \" or \\";
                bail!(help = help, "--user number {place} is invalid");
            }
            users.push((name.to_owned(), Secret::new(password)));
        }
        Ok(users)
    }

    /// Returns its absolute path.
    fn write(&self, name: &str, text: &str) -> miette::Result<String> {
        let write = || {
            std::fs::create_dir_all(&self.client_files)?;
            let path = std::path::absolute(self.client_files.join(name))?;
            OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&path)?
                .write_all(text.as_bytes())?;
            std::io::Result::Ok(path.display().to_string())
        };
        write().into_diagnostic().wrap_err_with(|| format!("cannot write {name} to {}", self.client_files.display()))
    }
}

fn read_keys(file: &Path) -> miette::Result<Keys> {
    let bytes = runner::files::read_file(file).map_err(|error| error.root_cause().to_string());
    bytes
        .and_then(|bytes| Keys::parse(&bytes))
        .map_err(|why| miette!("cannot use the keys in {}: {why}", file.display()))
}

fn server(authority: &Authority, hosts: &[&str]) -> Result<tls_core::Server, String> {
    let store = |pem| Some(Store::Inline { key: "the generated store", pem: Secret::new(pem) });
    let (keystore, truststore) = (store(authority.keystore("localhost", hosts)?), store(authority.truststore()));
    tls_core::Server::new(&TlsSettings {
        keystore,
        truststore,
        client_auth: ClientAuth::Requested,
        ..TlsSettings::default()
    })
}

/// For Java and for librdkafka.
fn client_settings(
    protocol: Protocol,
    user: &str,
    password: &str,
    truststore: Option<&str>,
    keystore: Option<&str>,
) -> [String; 2] {
    let mut parts = vec![[(); 2].map(|()| format!("security.protocol={}\n", protocol.name()))];
    let java = |store: &str, path: &str| {
        format!("ssl.{store}.type=PEM\nssl.{store}.location={}\n", path.replace('\\', "\\\\"))
    };
    parts.extend(truststore.map(|path| [java("truststore", path), format!("ssl.ca.location={path}\n")]));
    parts.extend(
        keystore.map(|path| {
            [java("keystore", path), format!("ssl.key.location={path}\nssl.certificate.location={path}\n")]
        }),
    );
    if protocol.has_sasl() {
        let (name, module) = (MECHANISM.name(), MECHANISM.login_module());
        parts.push([
            format!(
                "sasl.mechanism={name}\nsasl.jaas.config={module} required username=\"{user}\" \
                     password=\"{password}\";\n"
            ),
            format!("sasl.mechanism={name}\nsasl.username={user}\nsasl.password={password}\n"),
        ]);
    }
    [0, 1].map(|kind| parts.iter().map(|part| part[kind].as_str()).collect())
}
