//! Failed handshakes, with their remedies.

use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

pub fn explain(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) else { return error };
    let remedy = match cause {
        Error::InvalidMessage(_) => "the peer does not use TLS here; check its security.protocol and the port",
        Error::NoCertificatesPresented => {
            "the listener requires a certificate; set ssl.keystore.location in the client"
        }
        Error::InvalidCertificate(problem) => match problem {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "add the authority that signed it to the store in ssl.truststore.location"
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => "renew it",
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "connect by a name that it has, or issue it with this subject alternative name"
            }
            CertificateError::InvalidPurpose => {
                "issue it with the key usage digitalSignature, and the extended key usages serverAuth and clientAuth"
            }
            _ => "check its chain with `openssl verify`",
        },
        Error::AlertReceived(AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion)
        | Error::PeerIncompatible(_) => "check ssl.enabled.protocols and ssl.cipher.suites on both sides",
        Error::AlertReceived(_) => "the peer refused this side's certificate; check the peer's trust store and log",
        _ => "check the ssl settings on both sides",
    };
    io::Error::new(io::ErrorKind::InvalidData, format!("the TLS handshake failed: {cause}: {remedy}"))
}
