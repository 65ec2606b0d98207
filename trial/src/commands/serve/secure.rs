//! The options of `trial serve` for TLS and SASL, and the files that it writes for clients.
#![allow(clippy::disallowed_methods, reason = "real files, for real clients")]

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use miette::{IntoDiagnostic, WrapErr, bail, miette};
use model::{ClientAuth, ScramMechanism, Secret, Store, TlsSettings};
use security::jwt::Keys;
use security::{ANONYMOUS, Mechanism, Protocol};
use tls::generate::Authority;
use trial::serve::Terminator;

use crate::commands::print_stderr;

const MECHANISM: Mechanism = Mechanism::Scram(ScramMechanism::Sha512);

#[derive(Args)]
#[command(next_help_heading = "Security")]
pub(super) struct Secure {
    /// What clients must connect with: SSL, SASL_PLAINTEXT or SASL_SSL [default: no security]
    #[arg(long, value_name = "PROTOCOL", value_parser = parse_protocol, requires = "users", conflicts_with = "data")]
    security_protocol: Option<Protocol>,
    /// A user that may do everything until a fault denies it. Repeat for more
    #[arg(long = "user", value_name = "NAME=PASSWORD", requires = "security_protocol")]
    users: Vec<String>,
    /// Where the certificates and each user's client settings are written
    #[arg(long, value_name = "DIR", default_value = "trial-clients", requires = "security_protocol")]
    client_files: PathBuf,
    /// The keys that sign OAUTHBEARER tokens [default: unsigned tokens are accepted]
    #[arg(long, value_name = "FILE", requires = "security_protocol")]
    jwks: Option<PathBuf>,
    /// The audience of these tokens
    #[arg(long, value_name = "NAME", requires = "jwks")]
    audience: Vec<String>,
}

fn parse_protocol(text: &str) -> Result<Protocol, &'static str> {
    Protocol::named(text)
        .filter(|protocol| *protocol != Protocol::Plaintext)
        .ok_or("write SSL, SASL_PLAINTEXT or SASL_SSL")
}

impl Secure {
    /// The users and their terminator, if clients are to authenticate. They connect to one of `hosts`.
    pub(super) fn prepare(&self, hosts: &[&str]) -> miette::Result<Option<(Vec<String>, Terminator)>> {
        let Some(protocol) = self.security_protocol else { return Ok(None) };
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
        print_stderr(&format!(
            "secured   by {}; the clients' settings are in {}",
            protocol.name(),
            self.client_files.display()
        ));
        let server =
            protocol.has_tls().then(|| server(&authority, hosts)).transpose().map_err(|why| miette!("{why}"))?;
        let names = users.iter().map(|(user, _)| user.clone()).collect();
        let terminator = Terminator::new(server, protocol.has_sasl(), users).into_diagnostic()?;
        Ok(Some((names, terminator.with_token_keys(keys.unwrap_or(Keys::Unsecured), self.audience.clone()))))
    }

    /// Not left to clap, whose errors repeat the value.
    fn parsed_users(&self) -> miette::Result<Vec<(String, Secret)>> {
        let (mut users, mut names) = (Vec::new(), BTreeSet::from([ANONYMOUS, "ca"]));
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
    let bytes = host::real::read_file(&file.to_string_lossy()).map_err(|error| error.to_string());
    bytes
        .and_then(|bytes| Keys::parse(&bytes))
        .map_err(|why| miette!("cannot use the keys in {}: {why}", file.display()))
}

fn server(authority: &Authority, hosts: &[&str]) -> Result<tls::Server, String> {
    let store = |pem| Some(Store::Inline { key: "the generated store", pem: Secret::new(pem) });
    let (keystore, truststore) = (store(authority.keystore("localhost", hosts)?), store(authority.truststore()));
    tls::Server::new(&TlsSettings {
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
            format!("sasl.mechanism={name}\nsasl.jaas.config={module} required username=\"{user}\" password=\"{password}\";\n"),
            format!("sasl.mechanism={name}\nsasl.username={user}\nsasl.password={password}\n"),
        ]);
    }
    [0, 1].map(|kind| parts.iter().map(|part| part[kind].as_str()).collect())
}
