//! The probes of addresses, halves, readiness, UDP and Unix sockets.

use crate::conformance::ProbeResults;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{self, ToSocketAddrs};

pub(super) async fn probe(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    addresses(out).await?;
    halves(out).await?;
    readiness(out).await?;
    sockets(out).await?;
    datagrams(out).await?;
    shared_socket(out).await?;
    unix(root, out).await
}

pub(super) async fn rest_of(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut text = String::new();
    reader.read_to_string(&mut text).await?;
    Ok(text)
}

/// Both ends of a connection whose listener is closed.
pub(super) async fn pair() -> io::Result<(net::TcpStream, net::TcpStream)> {
    let listener = net::TcpListener::bind("127.0.0.1:0").await?;
    let near = net::TcpStream::connect(listener.local_addr()?).await?;
    let (far, _) = listener.accept().await?;
    Ok((near, far))
}

/// The result of a `try_` method, whose error has no number in tokio.
fn kind_of<T>(result: io::Result<T>) -> io::Result<Result<T, io::ErrorKind>> {
    Ok(result.map_err(|why| why.kind()))
}

async fn dial_twice<A: ToSocketAddrs>(to: A) -> io::Result<()> {
    async fn dial(to: impl ToSocketAddrs) -> io::Result<net::TcpStream> {
        net::TcpStream::connect(&to).await
    }
    dial(&to).await?;
    net::TcpStream::connect(to).await.map(drop)
}

async fn addresses(out: &mut ProbeResults) -> io::Result<()> {
    let listener = net::TcpListener::bind(("127.0.0.1", 0)).await?;
    let address = listener.local_addr()?;
    let port = address.port();
    let (_, closed) = pair().await?;
    let candidates = [closed.local_addr()?, address];
    out.add("dial-address", dial_twice(address).await);
    out.add("dial-string", dial_twice(&address.to_string()).await);
    out.add("dial-name-and-port", dial_twice((String::from("127.0.0.1"), port)).await);
    out.add("dial-ip-and-port", dial_twice((IpAddr::from(Ipv4Addr::LOCALHOST), port)).await);
    out.add("dial-second-candidate", dial_twice(&candidates[..]).await);
    out.add("dial-no-candidate", dial_twice(&candidates[..0]).await);
    out.add("lookup-pair", net::lookup_host(("::1", 80)).await.map(Vec::from_iter));
    out.add("debug", Ok(format!("{listener:?}").contains(&address.to_string())));
    Ok(())
}

async fn halves(out: &mut ProbeResults) -> io::Result<()> {
    let (mut near, far) = pair().await?;
    let (mut reader, mut writer): (net::tcp::OwnedReadHalf, _) = far.into_split();
    writer.write_all(b"reply").await?;
    drop(writer);
    let (mut borrowed_reader, mut borrowed_writer) = near.split();
    out.add("drop-of-write-half", rest_of(&mut borrowed_reader).await);
    borrowed_writer.write_u8(7).await?;
    out.add("read-half-lives-on", reader.read_u8().await);

    let (near, mut far) = pair().await?;
    let (own_reader, writer) = near.into_split();
    let net::tcp::ReuniteError(_, writer) = reader.reunite(writer).unwrap_err();
    own_reader.reunite(writer).unwrap().write_u8(8).await?;
    out.add("reunite", far.read_u8().await);
    Ok(())
}

async fn readiness(out: &mut ProbeResults) -> io::Result<()> {
    let (near, far) = pair().await?;
    let mut byte = [0];
    out.add("try-read-empty", kind_of(far.try_read(&mut byte)));
    out.add("ready", Ok(near.ready(Interest::READABLE | Interest::WRITABLE).await?.is_readable()));
    out.add("try-write", near.try_write(b"x"));
    out.add("peek", far.peek(&mut byte).await.map(|len| (len, byte)));
    far.readable().await?;
    let mut bytes = Vec::new();
    out.add("try-read-after-peek", far.try_read_buf(&mut bytes).map(|_| bytes));
    let before = far.nodelay()?;
    far.set_nodelay(true)?;
    out.add("nodelay", Ok((before, far.nodelay()?)));
    Ok(())
}

async fn sockets(out: &mut ProbeResults) -> io::Result<()> {
    let socket = net::TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.set_nodelay(true)?;
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let listener = socket.listen(8)?;
    let _near = net::TcpSocket::new_v4()?.connect(listener.local_addr()?).await?;
    out.add("inherited-option", listener.accept().await?.0.nodelay());
    Ok(())
}

async fn datagrams(out: &mut ProbeResults) -> io::Result<()> {
    let near = net::UdpSocket::bind("0.0.0.0:0").await?;
    let far = net::UdpSocket::bind("127.0.0.1:0").await?;
    let address = far.local_addr()?;
    let mut short = [0; 3];
    out.add("udp-address-in-use", net::UdpSocket::bind(address).await.map(drop));
    out.add("udp-send-unconnected", near.send(b"a").await);
    out.add("udp-peer-unconnected", near.peer_addr());
    out.add("udp-too-long", near.send_to(&vec![0; 65_508], address).await);
    out.add("udp-try-empty", kind_of(far.try_recv(&mut short)));
    near.send_to(b"first", address).await?;
    near.connect(address).await?;
    out.add("udp-connected-address", near.local_addr().map(|it| it.ip()));
    near.send(b"").await?;
    out.add("udp-peek", Ok(far.peek_from(&mut short).await?.1 == near.local_addr()?));
    out.add("udp-cut-off", far.recv_from(&mut short).await.map(|it| (it.0, short)));
    out.add("udp-empty", far.recv(&mut short).await);
    far.send_to(b"reply", near.local_addr()?).await?;
    let mut bytes = Vec::with_capacity(16);
    out.add("udp-recv-buf", near.recv_buf(&mut bytes).await.map(|_| bytes));
    // A connected socket refuses all others, and keeps its port from other programs.
    far.connect(address).await?;
    near.send(b"anyone?").await?;
    out.add("udp-refused", near.recv(&mut short).await);
    Ok(())
}

async fn shared_socket(out: &mut ProbeResults) -> io::Result<()> {
    let socket = Arc::new(net::UdpSocket::bind("127.0.0.1:0").await?);
    let receivers = [socket.clone(), socket.clone()]
        .map(|socket| tokio::spawn(async move { socket.recv(&mut [0; 8]).await }));
    tokio::task::yield_now().await;
    for payload in ["a", "bc"] {
        socket.send_to(payload.as_bytes(), socket.local_addr()?).await?;
    }
    let [one, other] = receivers;
    out.add("udp-two-receivers", Ok(one.await?? + other.await??));
    Ok(())
}

async fn unix(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let path = root.join("s");
    out.add("unix-missing", net::UnixStream::connect(&path).await.map(drop));
    let listener = net::UnixListener::bind(&path)?;
    let (_, mut writer) = net::UnixStream::connect(&path).await?.into_split();
    writer.write_all(b"request").await?;
    drop(writer);
    let (mut far, peer) = listener.accept().await?;
    out.add("unix-stream", rest_of(&mut far).await);
    out.add(
        "unix-addresses",
        Ok((peer.is_unnamed(), far.local_addr()?.as_pathname() == Some(&path))),
    );
    drop(listener);
    out.add("unix-refused", net::UnixStream::connect(&path).await.map(drop));
    out.add("unix-stale-file", net::UnixListener::bind(&path).map(drop));

    let (mut near, mut far) = net::UnixStream::pair()?;
    near.write_all(b"request").await?;
    near.shutdown().await?;
    out.add("unix-pair", rest_of(&mut far).await);
    let (blocking, _peer) =
        socket2::Socket::pair(socket2::Domain::UNIX, socket2::Type::STREAM, None)?;
    let mut byte = [std::mem::MaybeUninit::uninit()];
    out.add("unix-pair-without-waiting", blocking.recv_with_flags(&mut byte, libc::MSG_DONTWAIT));
    let (mut writer, mut reader) = net::unix::pipe::pipe()?;
    writer.write_all(b"text").await?;
    drop(writer);
    out.add("pipe", rest_of(&mut reader).await);
    Ok(())
}
