//! The signatures of a handshake, made and verified by OpenSSL.

use openssl::error::ErrorStack;
use openssl::md::{Md, MdRef};
use openssl::md_ctx::MdCtx;
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, PKey, PKeyRef, Private};
use openssl::pkey_ctx::PkeyCtxRef;
use openssl::rsa::Padding;
use openssl::sign::RsaPssSaltlen;
use openssl::x509::X509;
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::sign::{Signer, SigningKey};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, ProtocolVersion, SignatureAlgorithm, SignatureScheme,
};

/// As in Java's `jdk.certpath.disabledAlgorithms`.
pub(super) const RSA_BITS_MIN: u32 = 1024;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Method {
    Ecdsa(Nid),
    Ed25519,
    Pss,
    Pkcs1,
}

#[derive(Clone, Copy, Debug)]
struct Scheme(SignatureScheme, Method, Option<fn() -> &'static MdRef>);

/// In the order of preference.
const SCHEMES: [Scheme; 10] = [
    Scheme(SignatureScheme::ECDSA_NISTP256_SHA256, Method::Ecdsa(Nid::X9_62_PRIME256V1), Some(Md::sha256)),
    Scheme(SignatureScheme::ECDSA_NISTP384_SHA384, Method::Ecdsa(Nid::SECP384R1), Some(Md::sha384)),
    Scheme(SignatureScheme::ECDSA_NISTP521_SHA512, Method::Ecdsa(Nid::SECP521R1), Some(Md::sha512)),
    Scheme(SignatureScheme::ED25519, Method::Ed25519, None),
    Scheme(SignatureScheme::RSA_PSS_SHA256, Method::Pss, Some(Md::sha256)),
    Scheme(SignatureScheme::RSA_PSS_SHA384, Method::Pss, Some(Md::sha384)),
    Scheme(SignatureScheme::RSA_PSS_SHA512, Method::Pss, Some(Md::sha512)),
    Scheme(SignatureScheme::RSA_PKCS1_SHA256, Method::Pkcs1, Some(Md::sha256)),
    Scheme(SignatureScheme::RSA_PKCS1_SHA384, Method::Pkcs1, Some(Md::sha384)),
    Scheme(SignatureScheme::RSA_PKCS1_SHA512, Method::Pkcs1, Some(Md::sha512)),
];

impl Method {
    fn fits(self, key: &PKeyRef<impl HasPublic>) -> bool {
        match self {
            Method::Ecdsa(curve) => key.ec_key().is_ok_and(|key| key.group().curve_name() == Some(curve)),
            Method::Ed25519 => key.id() == Id::ED25519,
            Method::Pss | Method::Pkcs1 => key.id() == Id::RSA && RSA_BITS_MIN <= key.bits(),
        }
    }

    fn set_padding<T>(self, context: &mut PkeyCtxRef<T>) -> Result<(), ErrorStack> {
        if self == Method::Pss {
            context.set_rsa_padding(Padding::PKCS1_PSS)?;
            context.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)?;
        }
        Ok(())
    }
}

pub(super) fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.map(|Scheme(name, ..)| name).into()
}

pub(super) fn is_supported(key: &PKeyRef<impl HasPublic>) -> bool {
    SCHEMES.iter().any(|Scheme(_, method, _)| method.fits(key))
}

/// Checks that the peer has the key of `certificate`.
pub(super) fn verify(
    version: ProtocolVersion,
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let verify = |Scheme(_, method, digest)| -> Result<bool, ErrorStack> {
        let (key, mut context) = (X509::from_der(certificate)?.public_key()?, MdCtx::new()?);
        // TLS 1.3 has dropped PKCS #1, and ties each hash to a curve (RFC 8446, section 4.2.3).
        let is_allowed = match (version, method) {
            (ProtocolVersion::TLSv1_3, Method::Pkcs1) => false,
            (ProtocolVersion::TLSv1_2, Method::Ecdsa(_)) => key.id() == Id::EC && is_supported(&key),
            _ => method.fits(&key),
        };
        if !is_allowed {
            return Ok(false);
        }
        method.set_padding(context.digest_verify_init(digest.map(|get| get()), &key)?)?;
        context.digest_verify(message, signed.signature())
    };
    match SCHEMES.into_iter().find(|Scheme(name, ..)| *name == signed.scheme).map(verify) {
        Some(Ok(true)) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

#[derive(Debug)]
pub(super) struct OwnKey(pub(super) PKey<Private>);

#[derive(Debug)]
struct OwnSigner(PKey<Private>, Scheme);

impl SigningKey for OwnKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme =
            SCHEMES.into_iter().find(|Scheme(name, method, _)| offered.contains(name) && method.fits(&self.0))?;
        Some(Box::new(OwnSigner(self.0.clone(), scheme)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.0.id() {
            Id::EC => SignatureAlgorithm::ECDSA,
            Id::ED25519 => SignatureAlgorithm::ED25519,
            _ => SignatureAlgorithm::RSA,
        }
    }
}

impl Signer for OwnSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let OwnSigner(key, Scheme(_, method, digest)) = self;
        let sign = || -> Result<_, ErrorStack> {
            let (mut context, mut signature) = (MdCtx::new()?, Vec::new());
            method.set_padding(context.digest_sign_init(digest.map(|get| get()), key)?)?;
            context.digest_sign_to_vec(message, &mut signature)?;
            Ok(signature)
        };
        sign().map_err(|error| Error::General(format!("cannot sign the handshake: {error}")))
    }

    fn scheme(&self) -> SignatureScheme {
        self.1.0
    }
}
