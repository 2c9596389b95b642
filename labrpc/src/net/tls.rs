//! TLS for connections between nodes. This is the only module that turns a stream into a TLS
//! stream.
//!
//! Both ends present a certificate, and each end verifies that the cluster's authority has signed
//! the certificate of the other. Only TLS 1.3 is accepted. Sessions are never resumed, so every
//! connection is verified again. A host with certificates rejects all connections without TLS.
//!
//! The authority decides who may connect. The certificate of a node also contains the identity of
//! the node as a DNS name ([`certificate_name`]), for example `node-101.cluster-7.shardlab`. A node
//! therefore cannot impersonate another node, a client cannot impersonate a node, and a node of one
//! cluster cannot impersonate a node of another. The name does not refer to a machine, so a node
//! keeps its certificate when it moves. Clients need no name. (A certificate for
//! `*.cluster-7.shardlab` matches all nodes of the cluster, so its owner can impersonate any node.)
//!
//! The [handshake] runs inside the TLS stream and checks that the certificate matches the claimed
//! node id.
//!
//! An unauthenticated peer learns only the certificate of this node, like any TLS client, and the
//! reason for the rejection.

use super::config::FIRST_CLIENT;
use super::handshake::{self, HandshakeError};
use crate::id::NodeId;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, ring, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore,
};
use rustls::{PeerIncompatible, ServerConfig, SignatureScheme};
use std::fmt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_util::either::Either;
use userio::text::{self, TextLimits};

/// The first byte from a TLS client: a handshake record.
const HANDSHAKE_RECORD: u8 = 0x16;
/// The reply to a peer that speaks the node protocol without TLS: a fatal `handshake_failure`
/// alert.
const ALERT: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];
/// How long to wait for a rejected peer to read the reason.
const LINGER: Duration = Duration::from_secs(1);
/// How many bytes from a rejected peer are read and discarded in that time.
const DRAIN_LIMIT: usize = 16 << 10;

/// A connection, with or without TLS.
pub(crate) type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The DNS name that the certificate of this node must match.
pub fn certificate_name(cluster: u64, node: NodeId) -> String {
    format!("node-{}.cluster-{cluster}.shardlab", node.0)
}

/// Paths of the certificate files, in PEM format.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsFiles {
    /// The certificate of the authority. If the file contains several, all are trusted.
    pub ca: PathBuf,
    /// The certificate of this node or client, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The private key of the certificate. Only the owner and the group of the file may have access
    /// to it.
    pub key: PathBuf,
}

/// Why a certificate file is unusable. The message begins with the name of the file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {what}", .path.display())]
pub struct TlsError {
    /// The file.
    pub path: PathBuf,
    /// The problem.
    pub what: String,
}

impl TlsError {
    fn new(path: &Path, what: impl fmt::Display) -> TlsError {
        TlsError { path: path.into(), what: what.to_string() }
    }

    fn of_pem(path: &Path, wanted: &str, why: pem::Error) -> TlsError {
        match why {
            pem::Error::Io(why) => TlsError::new(
                path,
                format_args!("{wanted} cannot be read: {why}; check the path and the permissions"),
            ),
            pem::Error::NoItemsFound => {
                TlsError::new(path, format_args!("this file contains no {wanted} in PEM format"))
            }
            why => TlsError::new(path, format_args!("{wanted} is damaged ({why}): copy it again")),
        }
    }
}

/// The certificates of a host. Later changes to the files have no effect.
#[derive(Clone)]
pub struct Tls {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    authority: Arc<Authority>,
    own: Arc<CertifiedKey>,
    file: Arc<Path>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the certificate in {}", self.file.display())
    }
}

impl Tls {
    /// Loads the files.
    ///
    /// # Errors
    /// [`TlsError`] if a file is unreadable or invalid, if the key does not match the certificate,
    /// or if users other than the owner and the group of the key file have access to it.
    pub fn load(files: &TlsFiles) -> Result<Tls, TlsError> {
        #[expect(deprecated, reason = "the other provider adds a large C library to every build")]
        let provider = Arc::new(ring::default_provider());
        let authority = Arc::new(Authority::load(&files.ca, provider.clone())?);
        let own = Arc::new(own(files, &provider)?);
        let both = Arc::new(SingleCertAndKey::from((*own).clone()));
        let known = "rustls supports TLS 1.3";
        let accepting =
            ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13]);
        let verifier = authority.clients.clone();
        let mut accepting = accepting
            .expect(known)
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(both.clone());
        accepting.send_tls13_tickets = 0;
        accepting.session_storage = Arc::new(NoServerSessionStorage {});
        let dialling = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect(known);
        let dialling = dialling.dangerous().with_custom_certificate_verifier(authority.clone());
        let mut dialling = dialling.with_client_cert_resolver(both);
        dialling.resumption = Resumption::disabled();
        // Do not reveal the target node in plain text. The handshake names it inside the encrypted
        // stream.
        dialling.enable_sni = false;
        let (acceptor, connector) = (Arc::new(accepting).into(), Arc::new(dialling).into());
        Ok(Tls { acceptor, connector, authority, own, file: files.cert.as_path().into() })
    }

    /// Offers this protocol to the peers that [`Tls::accept`] accepts (ALPN, RFC 7301).
    #[must_use]
    pub fn with_application_protocol(self, name: &str) -> Tls {
        let mut accepting = ServerConfig::clone(self.acceptor.config());
        accepting.alpn_protocols = vec![name.into()];
        Tls { acceptor: Arc::new(accepting).into(), ..self }
    }

    /// Checks whether peers will accept the certificate for this node.
    pub(super) fn check(&self, cluster: u64, node: NodeId) -> Result<(), TlsError> {
        let wrong = |what: String| TlsError::new(&self.file, what);
        let (certificate, rest) =
            self.own.cert.split_first().expect("a loaded file contains at least one certificate");
        let (now, is_node) = (UnixTime::now(), is_node(node));
        let mut verified =
            self.authority.clients.verify_client_cert(certificate, rest, now).map(|_| ());
        if is_node {
            verified = verified.and_then(|()| self.authority.verify_server(certificate, rest, now));
        }
        verified
            .map_err(|why| wrong(format!("this is a certificate {}", certificate_problem(&why))))?;
        match is_node && !PeerCertificate(certificate.clone()).is_valid_for(cluster, node) {
            true => {
                let name = certificate_name(cluster, node);
                Err(wrong(format!(
                    "this certificate does not name {node}: add {name} to its DNS names"
                )))
            }
            false => Ok(()),
        }
    }

    async fn connect(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, HandshakeError> {
        // rustls requires a name, but this host neither sends it nor compares it with the peer's
        // certificate.
        let placeholder = ServerName::try_from("shardlab").expect("the name is valid");
        match self.connector.connect(placeholder, stream).await {
            Ok(stream) => Ok(stream.into()),
            Err(why) => Err(match why.into() {
                HandshakeError::Io(why) => HandshakeError::TlsAborted(why),
                other => other,
            }),
        }
    }

    /// Accepts a connection from a peer with a certificate of the authority. The caller must limit
    /// the time.
    ///
    /// # Errors
    /// [`HandshakeError`], after the peer had time to read the reason.
    pub async fn accept(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, HandshakeError> {
        match self.acceptor.accept(stream).into_fallible().await {
            Ok(stream) => Ok(stream.into()),
            Err((why, stream)) => {
                linger(stream).await;
                Err(why.into())
            }
        }
    }
}

/// Rejects a peer that did not start with TLS.
async fn refuse(mut stream: TcpStream) -> HandshakeError {
    let why = handshake::read_without_tls(&mut stream).await;
    if matches!(why, HandshakeError::MissingTls) && stream.write_all(&ALERT).await.is_ok() {
        linger(stream).await;
    }
    why
}

/// Prepares a connection that this host opened. Returns the peer's certificate if TLS is used.
pub(crate) async fn prepare_outgoing(
    tls: Option<&Tls>,
    stream: TcpStream,
) -> Result<(Stream, Option<PeerCertificate>), HandshakeError> {
    let Some(tls) = tls else { return Ok((Either::Left(stream), None)) };
    Ok(with_certificate(Box::pin(tls.connect(stream)).await?))
}

/// Prepares a connection that this host accepted. Returns the peer's certificate if TLS is used.
pub(crate) async fn prepare_incoming(
    tls: Option<&Tls>,
    stream: TcpStream,
) -> Result<(Stream, Option<PeerCertificate>), HandshakeError> {
    let Some(tls) = tls else { return Ok((Either::Left(stream), None)) };
    let mut first = [0];
    // Wait for the first byte, so that a silent peer costs no TLS state.
    match stream.peek(&mut first).await? {
        1 if first[0] != HANDSHAKE_RECORD => Err(Box::pin(refuse(stream)).await),
        _ => Ok(with_certificate(Box::pin(tls.accept(stream)).await?)),
    }
}

fn with_certificate(stream: TlsStream<TcpStream>) -> (Stream, Option<PeerCertificate>) {
    let peer_cert = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let peer_cert =
        PeerCertificate(peer_cert.expect("rustls rejects peers without a certificate").clone());
    (Either::Right(Box::new(stream)), Some(peer_cert))
}

/// Gives a rejected peer time to read the reason. If a socket is closed with unread bytes, the peer
/// might not receive what was sent.
pub async fn linger(mut stream: TcpStream) {
    let gone = async {
        let (mut rest, mut left) = ([0; 512], DRAIN_LIMIT);
        stream.shutdown().await?;
        while left > 0 {
            match stream.read(&mut rest).await? {
                0 => break,
                read => left = left.saturating_sub(read),
            }
        }
        std::io::Result::Ok(())
    };
    let _ = tokio::time::timeout(LINGER, gone).await;
}

/// Whether this id belongs to a node. Other ids belong to clients.
pub(super) const fn is_node(id: NodeId) -> bool {
    id.0 < FIRST_CLIENT
}

/// The certificate that the peer presented, verified against the authority.
#[derive(Debug)]
pub struct PeerCertificate(CertificateDer<'static>);

impl PeerCertificate {
    /// Whether the certificate names this node.
    pub fn is_valid_for(&self, cluster: u64, node: NodeId) -> bool {
        let name =
            ServerName::try_from(certificate_name(cluster, node)).expect("the name is valid");
        ParsedCertificate::try_from(&self.0)
            .and_then(|parsed| verify_server_name(&parsed, &name))
            .is_ok()
    }
}

/// Verifies certificates against the authority, but does not verify names: a client that knows only
/// an address cannot know which name to expect. The handshake checks the name once the peer has
/// claimed an id.
#[derive(Debug)]
struct Authority {
    roots: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
}

impl Authority {
    fn load(path: &Path, provider: Arc<CryptoProvider>) -> Result<Authority, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(path, "certificate of an authority")? {
            let added = roots.add(certificate);
            added.map_err(|why| {
                TlsError::new(
                    path,
                    format_args!("this is not the certificate of an authority: {why}"),
                )
            })?;
        }
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        // Do not reveal the accepted authorities to unauthenticated peers.
        let clients = clients.clear_root_hint_subjects().build();
        let clients = clients.map_err(|why| TlsError::new(path, why))?;
        Ok(Authority { roots, clients, provider })
    }

    fn verify_server(
        &self,
        certificate: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, rest, now, algorithms)
    }
}

impl ServerCertVerifier for Authority {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        _nobody: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.verify_server(certificate, rest, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not supported".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn read_pem(path: &Path) -> Result<Vec<u8>, pem::Error> {
    text::read_lossy(path, TextLimits::SMALL).map(String::into_bytes).map_err(pem::Error::Io)
}

fn certificates(path: &Path, wanted: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = read_pem(path)
        .and_then(|text| CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>());
    let read =
        read.and_then(|all| if all.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(all) });
    read.map_err(|why| TlsError::of_pem(path, wanted, why))
}

/// Loads the certificate of this node or client, with its key.
fn own(files: &TlsFiles, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
    let (cert, path) = (certificates(&files.cert, "certificate")?, files.key.as_path());
    let wanted = "private key";
    let key = read_pem(path)
        .and_then(|text| PrivateKeyDer::from_pem_slice(&text))
        .map_err(|why| TlsError::of_pem(path, wanted, why))?;
    let mode = std::fs::metadata(path)
        .map_err(|why| TlsError::of_pem(path, wanted, pem::Error::Io(why)))?;
    if mode.permissions().mode() & 0o007 != 0 {
        return Err(TlsError::new(
            path,
            "all users of this machine can access the private key: run `chmod 600` on the file",
        ));
    }
    CertifiedKey::from_der(cert, key, provider).map_err(|why| match why {
        rustls::Error::InconsistentKeys(_) => {
            let other = files.cert.display();
            TlsError::new(
                path,
                format_args!(
                    "this key does not match the certificate in {other}: configure a matching pair"
                ),
            )
        }
        why => TlsError::new(path, format_args!("this key is invalid: {why}")),
    })
}

/// Translates a TLS error for operators.
pub(super) fn to_handshake_error(error: &rustls::Error) -> HandshakeError {
    use AlertDescription as Alert;
    match error {
        rustls::Error::NoCertificatesPresented => HandshakeError::NoCertificate,
        rustls::Error::InvalidCertificate(_) => {
            HandshakeError::InvalidCertificate(certificate_problem(error))
        }
        rustls::Error::AlertReceived(alert) => match alert {
            Alert::UnknownCA => {
                HandshakeError::CertificateRejected("another authority signed it".into())
            }
            // A peer sends the same alert for a certificate that is not valid yet.
            Alert::CertificateExpired => {
                HandshakeError::CertificateRejected("it has expired, or is not valid yet".into())
            }
            Alert::CertificateRequired => {
                HandshakeError::CertificateRejected("the peer received none".into())
            }
            Alert::BadCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateUnknown
            | Alert::DecryptError
            | Alert::AccessDenied
            | Alert::UnsupportedCertificate => {
                HandshakeError::CertificateRejected(format!("the peer sent {alert:?}"))
            }
            alert => HandshakeError::TlsFailed(format!("the peer sent {alert:?}")),
        },
        rustls::Error::PeerIncompatible(PeerIncompatible::SupportedVersionsExtensionRequired) => {
            HandshakeError::TlsFailed("the peer does not support TLS 1.3".into())
        }
        other => HandshakeError::TlsFailed(other.to_string()),
    }
}

/// Returns what is wrong with a certificate, as text that can follow "a certificate".
fn certificate_problem(error: &rustls::Error) -> String {
    use CertificateError as Why;
    match error {
        rustls::Error::InvalidCertificate(Why::Expired | Why::ExpiredContext { .. }) => {
            "that has expired: renew it, or correct the clock of this machine".into()
        }
        rustls::Error::InvalidCertificate(Why::NotValidYet | Why::NotValidYetContext { .. }) => {
            "that is not valid yet: check the clocks of both machines".into()
        }
        rustls::Error::InvalidCertificate(Why::UnknownIssuer) => {
            "from another authority: use certificates from the same authority on both sides".into()
        }
        rustls::Error::InvalidCertificate(Why::BadSignature) => {
            "with an invalid signature: another authority may have the same name, or the peer does not have the private key".into()
        }
        rustls::Error::InvalidCertificate(Why::InvalidPurpose | Why::InvalidPurposeContext { .. }) => {
            "with the wrong key usage: nodes need server and client authentication, clients need client authentication".into()
        }
        other => format!("that is invalid: {other}"),
    }
}
