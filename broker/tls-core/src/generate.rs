//! Certificates and random numbers for a cluster on this machine.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};

/// A certificate authority whose key exists only in memory.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// # Errors
    /// If the operating system gives no random numbers.
    pub fn new(name: &str) -> Result<Authority, String> {
        let authority = || {
            let mut parameters = parameters(name, &[])?;
            parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
            CertifiedIssuer::self_signed(parameters, KeyPair::generate()?)
        };
        authority().map(Authority).map_err(failed)
    }

    /// A PEM trust store.
    pub fn truststore(&self) -> String {
        self.0.pem()
    }

    /// A PEM key store for a server or a client, with the subject `CN=name`.
    ///
    /// # Errors
    /// If one of `hosts` is neither a host name nor an address.
    pub fn keystore(&self, name: &str, hosts: &[&str]) -> Result<String, String> {
        let keystore = || {
            let (mut parameters, key) = (parameters(name, hosts)?, KeyPair::generate()?);
            parameters.extended_key_usages =
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            parameters.use_authority_key_identifier_extension = true;
            Ok(key.serialize_pem() + &parameters.signed_by(&key, &self.0)?.pem())
        };
        keystore().map_err(failed)
    }
}

fn parameters(name: &str, hosts: &[&str]) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    Ok(parameters)
}

fn failed(error: rcgen::Error) -> String {
    format!("cannot generate a certificate: {error}")
}

/// A number from the operating system's generator.
///
/// # Errors
/// If it gives none.
pub fn random() -> std::io::Result<u128> {
    let mut bytes = [0; 16];
    crate::provider(&[]).secure_random.fill(&mut bytes).map_err(|_| std::io::Error::other("no random numbers"))?;
    Ok(u128::from_be_bytes(bytes))
}
