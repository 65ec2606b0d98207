//! External clients with TLS and SASL, the faults that concern users, and the recording of such a session.

use std::time::Instant;

use client::{Admin, ClientConfig, Security};
use host::real::RealHost;
use model::{QuotaKey, ScramMechanism, Secret, Store, TlsSettings};
use security::{ClientCredentials, ClientSecurity, TokenSource};

use super::*;

const PASSWORD: &str = "alice's-own-password";

impl Site {
    fn serve_secured(&self, protocol: &str) -> Served {
        let alice = format!("alice={PASSWORD}");
        self.serve(&["--security-protocol", protocol, "--user", &alice, "--user", "bob=b0b", "--record", "recording"])
    }

    fn with_admin<T>(
        &self,
        certificate: Option<&str>,
        sasl: Option<ClientCredentials>,
        work: impl AsyncFnOnce(Admin<RealHost>) -> T,
    ) -> T {
        let store = |name: &str| Store::File { path: self.path(&format!("trial-clients/{name}.pem")), password: None };
        let tls = Some(TlsSettings {
            keystore: certificate.map(store),
            truststore: Some(store("ca")),
            ..TlsSettings::default()
        });
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let host = RealHost::new(self.folder.path()).unwrap().with_tls(tls::load);
            let security = Security::load(&host, ClientSecurity { tls, sasl }).unwrap();
            let config = ClientConfig::new(vec![address(self.first).parse().unwrap()]);
            work(Admin::new(host, ClientConfig { security, operation_timeout: Duration::from_secs(5), ..config })).await
        })
    }

    /// The keys of the cluster's quotas, which takes DescribeConfigs on the cluster.
    fn quotas(&self, certificate: Option<&str>, sasl: Option<ClientCredentials>) -> Result<Vec<QuotaKey>, String> {
        let quotas = self.with_admin(certificate, sasl, async |admin| admin.describe_quotas().await);
        quotas.map(|quotas| quotas.into_keys().map(|(_, key)| key).collect()).map_err(|error| error.to_string())
    }

    fn inject(&self, words: &str) {
        let output = self.fault(words);
        assert!(output.status.success(), "{}", text(&output.stderr));
    }
}

/// A change reaches each broker a moment after it is confirmed.
#[track_caller]
fn soon(is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_so() {
        assert!(Instant::now() < deadline);
    }
}

fn scram(password: &str) -> Option<ClientCredentials> {
    Some(ClientCredentials::Scram {
        mechanism: ScramMechanism::Sha256,
        user: "alice".into(),
        password: Secret::new(password),
    })
}

#[test]
fn users_log_in_meet_their_faults_and_leave_no_secret_in_the_recording() {
    let site = Site::new();
    let served = site.serve_secured("SASL_SSL");
    let plain = |password| Some(ClientCredentials::Plain { user: "alice".into(), password: Secret::new(password) });
    let token = |user: &str| {
        Some(ClientCredentials::OAuthBearer(TokenSource::Unsecured { subject: user.into(), lifetime_seconds: 60 }))
    };
    for right in [plain(PASSWORD), scram(PASSWORD), token("bob")] {
        soon(|| site.quotas(None, right.clone()) == Ok(Vec::new()));
    }
    for wrong in [plain("a-wrong-guess"), scram("a-wrong-guess"), token("carol")] {
        assert!(site.quotas(None, wrong).unwrap_err().contains("Authentication failed"));
    }

    site.inject("throttle bob producer_byte_rate 2000");
    site.inject("deny alice DescribeConfigs Cluster kafka-cluster");
    soon(|| site.quotas(None, token("bob")) == Ok(vec![QuotaKey::ProducerByteRate]));
    soon(|| site.quotas(None, plain(PASSWORD)).is_err_and(|error| error.contains("ClusterAuthorizationFailed")));
    assert!(text(&site.fault("change password of carol").stderr).contains("choose from: alice, bob"));
    site.with_admin(None, scram(PASSWORD), async |admin| {
        admin.topics().await.unwrap();
        site.inject("change password of alice");
        admin.topics().await.expect("an open connection outlives its password");
        site.inject("expire logins of alice");
        admin.topics().await.unwrap_err();
    });
    assert!(site.http("POST /heal HTTP/1.0\r\n\r\n").contains("200"));
    soon(|| site.quotas(None, scram(PASSWORD)) == Ok(Vec::new()));
    site.stop(served);

    let recording = text(&std::fs::read(site.path("recording/traffic.trial")).unwrap());
    for secret in [PASSWORD, "a-wrong-guess", "Bearer", ",p=", "PRIVATE KEY"] {
        assert!(recording.contains("alice") && !recording.contains(secret), "{secret}");
    }
    let replay = text(&trial(&["replay", &site.path("recording")]).stdout);
    assert!(replay.contains("the same digest"), "{replay}");
}

#[test]
fn without_sasl_the_certificate_names_the_user_and_a_fault_ends_by_itself() {
    let site = Site::new();
    let _served = site.serve_secured("SSL");
    site.inject("deny bob All Cluster kafka-cluster for 5s");
    soon(|| site.quotas(Some("bob"), None).is_err());
    for other in [Some("alice"), None] {
        site.quotas(other, None).unwrap();
    }
    soon(|| site.quotas(Some("bob"), None).is_ok());
}
