//! A blocking connection that logs in step by step. Its TLS is OpenSSL's, so the broker's does not judge itself.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::LazyLock;
use std::time::Duration;

use model::ScramMechanism::Sha512;
use openssl::pkey::PKey;
use openssl::ssl::{Ssl, SslContext, SslMethod, SslVersion};
use openssl::x509::X509;
use protocol::messages::{AnyRequest, DescribeAclsRequest, SaslAuthenticateRequest, SaslHandshakeRequest, string};
use protocol::{ErrorCode, NO_ERROR, decode_response, encode_request};
use security::{bearer, scram};

/// The name of each client certificate, and its key and chain.
pub(crate) static CERTIFICATES: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    include_str!("../exhaustive/logins/stores/clients.pem").split("# ").filter_map(|one| one.split_once('\n')).collect()
});

/// With the certificate of this name, if there is one.
pub(crate) fn tls(certificate: &str, version: SslVersion) -> SslContext {
    let mut context = SslContext::builder(SslMethod::tls_client()).unwrap();
    context.set_security_level(0);
    context.set_max_proto_version(Some(version)).unwrap();
    if let Some((_, pem)) = CERTIFICATES.iter().find(|(name, _)| *name == certificate) {
        let mut chain = X509::stack_from_pem(pem.as_bytes()).unwrap().into_iter();
        context.set_certificate(&chain.next().unwrap()).unwrap();
        context.set_private_key(&PKey::private_key_from_pem(pem.as_bytes()).unwrap()).unwrap();
        chain.for_each(|issuer| context.add_extra_chain_cert(issuer).unwrap());
    }
    context.build()
}

trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

/// Each step returns `None` if the node refuses, closes the connection, or does not respond in time.
pub(crate) struct Link(Box<dyn Stream>);

impl Link {
    pub(crate) fn open(port: u16, tls: Option<&SslContext>, patience: Duration) -> Option<Link> {
        let socket = TcpStream::connect(("localhost", port)).ok()?;
        socket.set_nodelay(true).and_then(|()| socket.set_read_timeout(Some(patience))).ok()?;
        Some(Link(match tls {
            Some(context) => Box::new(Ssl::new(context).unwrap().connect(socket).ok()?),
            None => Box::new(socket),
        }))
    }

    pub(crate) fn call<R: AnyRequest>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        self.0.write_all(&encode_request(version, 1, &string("test"), request).unwrap()).ok()?;
        let mut length = [0; 4];
        // A TLS alert would pass for a very long frame.
        self.0.read_exact(&mut length).ok().filter(|()| length[0] == 0)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut frame).ok()?;
        Some(decode_response::<R>(version, frame.into()).unwrap())
    }

    pub(crate) fn is_super_user(&mut self) -> Option<bool> {
        const ANY: i8 = 1;
        let request =
            DescribeAclsRequest::default().with_resource_type_filter(ANY).with_operation(ANY).with_permission_type(ANY);
        Some(self.call(1, &request)?.error_code != ErrorCode::ClusterAuthorizationFailed.code())
    }

    pub(crate) fn plain(mut self, user: &str, password: &str) -> Option<Link> {
        self.begin("PLAIN", format!("\0{user}\0{password}")).map(|_| self)
    }

    pub(crate) fn token(mut self, token: &str) -> Option<Link> {
        self.begin("OAUTHBEARER", bearer::first_message(token))?.is_empty().then_some(self)
    }

    pub(crate) fn scram(mut self, user: &str, password: &str) -> Option<Link> {
        let client = scram::Client::new(Sha512, user, "nonce".into());
        let challenge = self.begin(Sha512.name(), client.first_message())?;
        let proof =
            client.prove(&challenge, |salt, iterations| scram::salted_password(Sha512, password, salt, iterations))?;
        self.authenticate(proof.message).map(|_| self)
    }

    fn begin(&mut self, mechanism: &str, message: String) -> Option<Vec<u8>> {
        let handshake = self.call(1, &SaslHandshakeRequest::default().with_mechanism(string(mechanism)))?;
        (handshake.error_code == NO_ERROR).then(|| self.authenticate(message))?
    }

    fn authenticate(&mut self, message: String) -> Option<Vec<u8>> {
        let response = self.call(1, &SaslAuthenticateRequest::default().with_auth_bytes(message.into()))?;
        (response.error_code == NO_ERROR).then(|| response.auth_bytes.into())
    }
}
