//! Tests of hosts with TLS: which peers are accepted under which identity, and what rejected peers
//! learn.

mod files;

use crate::certificates::{Authority, CLUSTER, load};
use crate::logs::Logs;
use crate::machine::{
    PING, S1, S2, Served, can_talk, config, introduce, localhost, pair, run, soon, until,
};
use labrpc::NodeId;
use labrpc::net::handshake::{Identity, answer, dial};
use labrpc::net::{
    BootHistory, FIRST_CLIENT, Host, HostConfig, LatestBoots, Limits, TlsFiles, certificate_name,
    probe,
};
use rcgen::{ExtendedKeyUsagePurpose, date_time_ymd};
use std::fs;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    ClientConfig, HandshakeKind, RootCertStore, ServerConfig, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

const S3: NodeId = NodeId(3);
const CLIENT: NodeId = NodeId(FIRST_CLIENT + 5);

fn in_tls(id: NodeId, files: &TlsFiles) -> HostConfig {
    HostConfig { tls: load(files), ..config(id) }
}

/// A [`Served`] node with TLS, and the authority that signed its certificate.
struct Sealed {
    authority: Authority,
    served: Served,
}

impl Deref for Sealed {
    type Target = Served;

    fn deref(&self) -> &Served {
        &self.served
    }
}

impl Sealed {
    async fn start(logs: Logs, limits: Limits) -> Sealed {
        let authority = Authority::new("the authority");
        let one = HostConfig { limits, ..in_tls(S1, &authority.of_node(S1)) };
        let served = Served::start(logs, one, in_tls(S2, &authority.of_node(S2))).await;
        Sealed { authority, served }
    }

    /// Checks that the log contains this line once as a warning, that one connection was rejected,
    /// and that the node still serves its peer.
    async fn goes_on(&self, line: &str) {
        assert!(self.served.goes_on(line).await.starts_with("WARN"), "{line}");
        assert_eq!(self.one.counters().turned_away, 1, "the rejection is counted");
    }
}

/// Reads a certificate and a key, which need not match.
fn read(files: &TlsFiles) -> Arc<CertifiedKey> {
    let key = PrivateKeyDer::from_pem_file(&files.key).unwrap();
    let chain = vec![CertificateDer::from_pem_file(&files.cert).unwrap()];
    Arc::new(CertifiedKey::new(chain, any_supported_type(&key).unwrap()))
}

/// A client that always presents the same certificate.
#[derive(Debug)]
struct FixedCertificate(Option<Arc<CertifiedKey>>);

impl ResolvesClientCert for FixedCertificate {
    fn resolve(&self, authorities: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        assert!(authorities.is_empty(), "the host reveals its accepted authorities");
        self.0.clone()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// A TLS client that is independent of labrpc and verifies server names.
fn tls_client(authority: &Authority, presented: Option<Arc<CertifiedKey>>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.pem().as_bytes()).unwrap()).unwrap();
    #[expect(deprecated, reason = "the tests have only one provider")]
    let config = ClientConfig::builder().with_root_certificates(roots);
    TlsConnector::from(Arc::new(
        config.with_client_cert_resolver(Arc::new(FixedCertificate(presented))),
    ))
}

/// Connects to S1 with TLS. Also returns the local address.
async fn connect_to_s1(
    address: SocketAddr,
    with: TlsConnector,
) -> (SocketAddr, std::io::Result<TlsStream<TcpStream>>) {
    let stream = TcpStream::connect(address).await.unwrap();
    let (from, name) = (
        stream.local_addr().unwrap(),
        ServerName::try_from(certificate_name(CLUSTER, S1)).unwrap(),
    );
    (from, with.connect(name, stream).await.map(TlsStream::from))
}

/// The identity that a peer claims.
fn identity(node: NodeId) -> Identity {
    let (boots, peers) = (BootHistory::starting_with(1, 0), LatestBoots::default());
    Identity { cluster: CLUSTER, node, boots, secret: None, peers }
}

/// A proxy that records all traffic between two hosts.
async fn recording_proxy(to: SocketAddr) -> (SocketAddr, Arc<Mutex<Vec<u8>>>) {
    let (listener, heard) =
        (TcpListener::bind(localhost()).await.unwrap(), Arc::new(Mutex::new(Vec::new())));
    let (address, kept) = (listener.local_addr().unwrap(), heard.clone());
    tokio::spawn(async move {
        let (near, far) =
            (listener.accept().await.unwrap().0, TcpStream::connect(to).await.unwrap());
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        let pass = |mut from: tokio::net::tcp::OwnedReadHalf,
                    mut to: tokio::net::tcp::OwnedWriteHalf| {
            let kept = kept.clone();
            async move {
                let mut bytes = vec![0; 4_096];
                while let Ok(read @ 1..) = from.read(&mut bytes).await {
                    kept.lock().unwrap().extend_from_slice(&bytes[..read]);
                    to.write_all(&bytes[..read]).await.unwrap();
                }
            }
        };
        futures::join!(pass(near_in, far_out), pass(far_in, near_out));
    });
    (address, heard)
}

#[test]
fn tls_hides_the_content_of_messages() {
    const WORDS: &[u8] = b"a confidential message body";
    for is_sealed in [false, true] {
        run(|_| async move {
            let authority = Authority::new("the authority");
            let with = |node| HostConfig {
                tls: is_sealed.then(|| load(&authority.of_node(node))).flatten(),
                ..config(node)
            };
            let (one, two) = (Host::start(with(S1)).unwrap(), Host::start(with(S2)).unwrap());
            let (address, heard) = recording_proxy(two.local_addr().unwrap()).await;
            one.set_peer(S2, address.to_string());
            one.env().send(S2, PING, WORDS);
            assert_eq!(soon(&one.env(), two.env().recv()).await.body, WORDS);
            let heard = heard.lock().unwrap();
            let has = |words: &[u8]| heard.windows(words.len()).any(|window| window == words);
            assert_eq!(
                (has(WORDS), has(b"shardlab")),
                (!is_sealed, !is_sealed),
                "in TLS: {is_sealed}"
            );
        });
    }
}

/// A client has a random id and a certificate without a name.
#[test]
fn nodes_and_clients_of_one_authority_can_communicate() {
    run(|logs| async move {
        let served = Sealed::start(logs, Limits::default()).await;
        assert!(can_talk(&served.one, &served.two).await);
        let files = served.authority.of_client();
        let client = HostConfig { tls: load(&files), ..HostConfig::new(CLIENT, CLUSTER) };
        let client = Host::start(client).unwrap();
        introduce(&client, &served.one);
        assert!(can_talk(&client, &served.one).await);
        let address = served.address.to_string();
        let peer = probe(&address, load(&files).as_ref(), Duration::from_secs(10)).await.unwrap();
        assert_eq!((peer.cluster, peer.node), (CLUSTER, S1));
        assert_eq!(served.logs.count("WARN"), 0, "{:?}", served.logs);
    });
}

/// Message sizes around the maximum size of a TLS record, and far above.
#[test]
fn messages_larger_than_a_tls_record_arrive_intact() {
    run(|logs| async move {
        let served = Sealed::start(logs, Limits::default()).await;
        for size in [0, 1, 16_383, 16_384, 16_385, 5_000_000] {
            let body: Vec<u8> = (0..size).map(|n: u32| (n ^ (n >> 8)) as u8).collect();
            served.two.env().send(S1, PING, body.clone());
            assert!(soon(&served.env, served.env.recv()).await.body == body, "{size} bytes");
        }
    });
}

/// Each case: the peer's certificate, the log message of the node, and the error that the peer
/// gets.
#[test]
fn a_peer_without_a_valid_certificate_is_rejected_with_a_reason() {
    type SignOrOmit = fn(&Authority) -> Option<Arc<CertifiedKey>>;
    let cases: [(SignOrOmit, &str, &str); 7] = [
        (|_| None, "sent no certificate: configure one", "the peer received none"),
        (
            |_| Some(read(&Authority::new("another authority").of_client())),
            "sent a certificate from another authority",
            "another authority signed it",
        ),
        (
            |_| Some(read(&Authority::new("the authority").of_client())),
            "sent a certificate with an invalid signature",
            "the peer sent DecryptError",
        ),
        (
            |authority| Some(read(&stolen(authority, S2))),
            "sent a certificate with an invalid signature",
            "the peer sent DecryptError",
        ),
        (
            |authority| {
                Some(read(
                    &authority.sign(&[], |params| params.not_after = date_time_ymd(2001, 1, 1)),
                ))
            },
            "sent a certificate that has expired",
            "it has expired, or is not valid yet",
        ),
        (
            |authority| {
                Some(read(
                    &authority.sign(&[], |params| params.not_before = date_time_ymd(3001, 1, 1)),
                ))
            },
            "sent a certificate that is not valid yet",
            "it has expired, or is not valid yet",
        ),
        (
            |authority| {
                let server = vec![ExtendedKeyUsagePurpose::ServerAuth];
                Some(read(&authority.sign(&[], |params| params.extended_key_usages = server)))
            },
            "sent a certificate with the wrong key usage",
            "the peer sent UnsupportedCertificate",
        ),
    ];
    for (sign, told, heard) in cases {
        run(|logs| async move {
            let served = Sealed::start(logs, Limits::default()).await;
            let presented = sign(&served.authority);
            let (from, stream) =
                connect_to_s1(served.address, tls_client(&served.authority, presented)).await;
            // The client's TLS handshake succeeds first: in TLS 1.3 the server verifies the client
            // last.
            let mut stream = stream.unwrap();
            let why = dial(&mut stream, &identity(CLIENT), S1, None, [3; 32])
                .await
                .unwrap_err()
                .to_string();
            assert!(why.contains(heard), "{why}");
            drop(stream);
            served.goes_on(&format!("peer {from} {told}")).await;
        });
    }
}

/// Impersonation of S2 by S3, by a client, and by a node of another cluster.
#[test]
fn an_acceptor_rejects_a_node_id_that_the_certificate_does_not_name() {
    type Sign = fn(&Authority) -> TlsFiles;
    let cases: [Sign; 3] = [
        |authority| authority.of_node(S3),
        |authority| authority.of_client(),
        |authority| authority.sign(&[certificate_name(CLUSTER + 1, S2)], |_| {}),
    ];
    for sign in cases {
        run(|logs| async move {
            let served = Sealed::start(logs, Limits::default()).await;
            let presented = sign(&served.authority);
            let (from, stream) = connect_to_s1(
                served.address,
                tls_client(&served.authority, Some(read(&presented))),
            )
            .await;
            let why = dial(&mut stream.unwrap(), &identity(S2), S1, None, [3; 32]).await;
            assert!(why.is_err(), "the host accepted an impostor as S2");
            let told = "claims to be S2, but its certificate does not name S2: add \
                        node-2.cluster-7.shardlab to the certificate's DNS names";
            served.goes_on(&format!("peer {from} {told}")).await;
        });
    }
    run(|logs| async move {
        let served = Sealed::start(logs, Limits::default()).await;
        let (_, stream) = connect_to_s1(
            served.address,
            tls_client(&served.authority, Some(read(&served.authority.of_node(S3)))),
        )
        .await;
        let found = dial(&mut stream.unwrap(), &identity(S3), S1, None, [3; 32]).await.unwrap();
        assert_eq!(found.node, S1, "the host accepts S3 under its own id");
    });
}

/// An impostor listens at the address of S2.
#[test]
fn a_dialler_rejects_a_node_id_that_the_certificate_does_not_name() {
    type Sign = fn(&Authority) -> TlsFiles;
    let cases: [(Sign, &str); 5] = [
        (|authority| stolen(authority, S2), "sent a certificate with an invalid signature"),
        (
            |authority| authority.of_node(S3),
            "claims to be S2, but its certificate does not name S2",
        ),
        (
            |authority| authority.sign(&[certificate_name(CLUSTER + 1, S2)], |_| {}),
            "claims to be S2, but its certificate does not name S2",
        ),
        (|authority| authority.of_client(), "sent a certificate with the wrong key usage"),
        (
            |authority| {
                // Copy the files, because those of the other authority are removed when it is
                // dropped.
                let (other, files) = (Authority::new("another authority"), authority.of_node(S3));
                let signed = other.of_node(S2);
                fs::copy(signed.cert, &files.cert)
                    .and_then(|_| fs::copy(signed.key, &files.key))
                    .unwrap();
                files
            },
            "sent a certificate from another authority",
        ),
    ];
    for (sign, told) in cases {
        run(|logs| async move {
            let authority = Authority::new("the authority");
            let one = Host::start(in_tls(S1, &authority.of_node(S1))).unwrap();
            let listener = TcpListener::bind(localhost()).await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let presented = SingleCertAndKey::from((*read(&sign(&authority))).clone());
            #[expect(deprecated, reason = "the tests have only one provider")]
            let impostor = ServerConfig::builder()
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(presented));
            let impostor = TlsAcceptor::from(Arc::new(impostor));
            tokio::spawn(async move {
                loop {
                    let stream = listener.accept().await.unwrap().0;
                    if let Ok(mut stream) = impostor.accept(stream).await {
                        let _ = answer(&mut stream, &identity(S2), None, [4; 32]).await;
                    }
                }
            });
            one.set_peer(S2, &*address);
            one.env().send(S2, PING, &b"for S2 alone"[..]);
            let line = format!("peer S2 at {address} {told}");
            until(&one.env(), &line, || logs.has(&line)).await;
            assert_eq!(one.counters().peers[&S2].connections, 0);
            let why =
                probe(&address, load(&authority.of_client()).as_ref(), Duration::from_secs(10))
                    .await
                    .unwrap_err()
                    .to_string();
            assert!(why.contains(told), "a probe detects the impostor too: {why}");
        });
    }
}

/// The public certificate of a node, which all its peers have seen, without the matching key.
fn stolen(authority: &Authority, node: NodeId) -> TlsFiles {
    TlsFiles { key: authority.of_client().key, ..authority.of_node(node) }
}

/// Every connection must be verified again: the certificate may have expired since, or the
/// authority may have changed.
#[test]
fn tls_sessions_are_not_resumed() {
    run(|logs| async move {
        let served = Sealed::start(logs, Limits::default()).await;
        let with = tls_client(&served.authority, Some(read(&served.authority.of_client())));
        for _ in 0..3 {
            let mut stream = connect_to_s1(served.address, with.clone()).await.1.unwrap();
            dial(&mut stream, &identity(CLIENT), S1, None, [3; 32]).await.unwrap();
            let kind = match &stream {
                TlsStream::Client(stream) => stream.get_ref().1.handshake_kind(),
                TlsStream::Server(_) => None,
            };
            assert_eq!(kind, Some(HandshakeKind::Full));
        }
    });
}

/// A node trusts the authority of its peer, but the peer does not trust the authority of the node.
#[test]
fn a_node_learns_that_its_peer_rejected_its_certificate() {
    run(|logs| async move {
        let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
        let (one, two) = (ours.of_node(S1), theirs.of_node(S2));
        fs::write(&one.ca, ours.pem() + &theirs.pem()).unwrap();
        let (one, two) =
            (Host::start(in_tls(S1, &one)).unwrap(), Host::start(in_tls(S2, &two)).unwrap());
        introduce(&one, &two);
        one.env().send(S2, PING, &b"hi"[..]);
        let address = two.local_addr().unwrap();
        let line = format!(
            "peer S2 at {address} rejected the certificate of this node: another authority signed it"
        );
        until(&one.env(), &line, || logs.has(&line)).await;
        let why = "sent a certificate from another authority";
        until(&one.env(), why, || logs.has(why)).await;
        introduce(&two, &one);
        two.env().send(S1, PING, &b"hi"[..]);
        let line = "rejected the certificate of this node: another authority signed it";
        until(&one.env(), "the dialled node logs the rejection too", || logs.count(line) >= 2)
            .await;
    });
}

#[test]
fn hosts_with_and_without_tls_report_the_mismatch() {
    run(|logs| async move {
        let authority = Authority::new("the authority");
        let (sealed, plain) = pair(in_tls(S1, &authority.of_node(S1)), config(S2));
        let (at_sealed, at_plain) = (sealed.local_addr().unwrap(), plain.local_addr().unwrap());
        plain.env().send(S1, PING, &b"hi"[..]);
        let lines = [
            "does not speak TLS, but this node does: configure certificates on both sides"
                .to_string(),
            format!(
                "peer S1 at {at_sealed} speaks TLS, but this node does not: configure certificates on both sides"
            ),
        ];
        for line in &lines {
            until(&plain.env(), line, || logs.has(line)).await;
        }
        let why = probe(&at_sealed.to_string(), None, Duration::from_secs(10))
            .await
            .unwrap_err()
            .to_string();
        assert!(why.contains("speaks TLS, but this node does not"), "{why}");
        sealed.env().send(S2, PING, &b"hi"[..]);
        let hung_up =
            format!("peer S2 at {at_plain} closed the connection during the TLS handshake (");
        until(&plain.env(), &hung_up, || logs.has(&hung_up)).await;
        assert!(logs.count("speaks TLS, but this node does not") >= 2, "{logs:?}");
        assert_eq!((sealed.counters().received, plain.counters().received), (0, 0));
    });
}

#[test]
fn a_tls_host_identifies_other_protocols() {
    // A ClientHello of TLS 1.2: random number, one cipher suite, no compression and one signature
    // algorithm.
    let head = [0x16, 3, 1, 0, 55, 1, 0, 0, 51, 3, 3];
    let rest = [0, 0, 2, 0xc0, 0x2f, 1, 0, 0, 8, 0, 13, 0, 4, 0, 2, 4, 3];
    let old = [&head[..], &[7; 32], &rest].concat();
    let first_words: [(&[u8], &str); 5] = [
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "speaks HTTP"),
        (b"SSH-2.0-OpenSSH_9.7\r\n", "does not speak the node protocol"),
        (&[0; 100], "does not speak the node protocol"),
        (b"\x16 followed by invalid data", "failed the TLS handshake: "),
        (&old, "failed the TLS handshake: the peer does not support TLS 1.3"),
    ];
    for (words, told) in first_words {
        run(|logs| async move {
            let served = Sealed::start(logs, Limits::default()).await;
            let mut stream = TcpStream::connect(served.address).await.unwrap();
            let from = stream.local_addr().unwrap();
            stream.write_all(words).await.unwrap();
            let mut heard = Vec::new();
            let _ = soon(&served.env, stream.read_to_end(&mut heard)).await;
            assert!(
                heard.is_empty() || heard.starts_with(&[0x15, 3]),
                "nothing but an alert: {heard:?}"
            );
            served.goes_on(&format!("peer {from} {told}")).await;
        });
    }
}

/// One deadline covers the TLS handshake and the node handshake together.
#[test]
fn a_stalled_tls_handshake_has_the_same_deadline() {
    for in_tls in [false, true] {
        run(|logs| async move {
            let limits = Limits { handshake: Duration::from_millis(200), ..Limits::default() };
            let served = Sealed::start(logs, limits).await;
            let stop = async {
                if in_tls {
                    let files = served.authority.of_client();
                    let (from, stream) = connect_to_s1(
                        served.address,
                        tls_client(&served.authority, Some(read(&files))),
                    )
                    .await;
                    let mut stream = stream.unwrap();
                    let _ = stream.read(&mut [0; 8]).await;
                    from
                } else {
                    let mut stream = TcpStream::connect(served.address).await.unwrap();
                    stream.write_all(&[0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3]).await.unwrap();
                    let _ = stream.read(&mut [0; 8]).await;
                    stream.local_addr().unwrap()
                }
            };
            let from = soon(&served.env, stop).await;
            served.goes_on(&format!("peer {from} did not finish the handshake within 200ms")).await;
        });
    }
}

/// A peer needs both a valid certificate and the shared secret.
#[test]
fn the_shared_secret_is_required_with_tls_too() {
    run(|logs| async move {
        let authority = Authority::new("the authority");
        let with = |node, secret: &str| {
            let secret = Some(labrpc::net::Secret::new(secret));
            HostConfig { secret, ..in_tls(node, &authority.of_node(node)) }
        };
        let (one, two) = pair(with(S1, "sixteen bytes or more"), with(S2, "sixteen bytes or more"));
        assert!(can_talk(&one, &two).await && can_talk(&two, &one).await);
        let three = Host::start(with(S3, "and these are others")).unwrap();
        introduce(&three, &one);
        three.env().send(S1, PING, &b"hi"[..]);
        let line =
            format!("peer S1 at {} has a different shared secret", one.local_addr().unwrap());
        until(&one.env(), &line, || logs.has(&line)).await;
    });
}
