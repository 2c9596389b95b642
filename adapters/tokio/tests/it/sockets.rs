//! Plain TCP. The package `sim-streams` tests it under faults.

use crate::lab::run;
use sim_tokio::net::{TcpListener, TcpStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[test]
fn more_than_a_window_arrives_in_order_and_then_ends() {
    let said = run(|| async {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        let mut near = TcpStream::connect("s1:7").await?;
        let (mut far, peer) = listener.accept().await?;
        assert_eq!(peer, near.local_addr()?);
        let (sent, mut got) = (Vec::from_iter((0..75_000).flat_map(u32::to_le_bytes)), Vec::new());
        let write = async { near.write_all(&sent).await.and(near.shutdown().await) };
        tokio::try_join!(write, far.read_to_end(&mut got))?;
        Ok(format!("{} {}", near.peer_addr()?, got == sent))
    });
    assert_eq!(said, "10.0.0.1:7 true");
}

#[test]
fn a_bad_address_has_its_kind_of_error() {
    let said = run(|| async {
        let _first = TcpListener::bind("localhost:7").await?;
        let mut errors = Vec::from_iter(TcpListener::bind("0.0.0.0:7").await.err());
        for address in ["s1:7", "s2:7", "s1"] {
            errors.extend(TcpStream::connect(address).await.err());
        }
        Ok(format!("{:?}", Vec::from_iter(errors.iter().map(|it| it.kind()))))
    });
    assert_eq!(said, "[AddrInUse, ConnectionRefused, InvalidInput, InvalidInput]");
}
