//! The conformance test of libmemcached, against a connection behind a socket.

use super::{LocalClient, TIMEOUT};
use crate::backend::{MemoryBackend, has_tool};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

fn serve(mut stream: TcpStream, backend: &MemoryBackend) {
    let (mut client, mut buffer) = (LocalClient::new(backend), [0; 4_096]);
    while let Ok(size @ 1..) = stream.read(&mut buffer) {
        if stream.write_all(&client.send(&buffer[..size])).is_err() || client.is_closed {
            return;
        }
    }
}

#[test]
fn memccapable_passes_all_tests_of_the_text_protocol() {
    if !has_tool("memccapable", "libmemcached-tools") {
        return;
    }
    let (listener, backend) = (TcpListener::bind("127.0.0.1:0").unwrap(), MemoryBackend::new(4));
    let (address, is_done) = (listener.local_addr().unwrap(), AtomicBool::new(false));
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            for stream in listener.incoming().take_while(|_| !is_done.load(Ordering::SeqCst)) {
                scope.spawn(|| serve(stream.unwrap(), &backend));
            }
        });
        let (port, timeout) = (address.port().to_string(), TIMEOUT.as_secs().to_string());
        let arguments = ["-a", "-v", "-h", "127.0.0.1", "-p", &port, "-t", &timeout];
        let output = Command::new("memccapable").args(arguments).output();
        is_done.store(true, Ordering::SeqCst);
        // Wakes the listener.
        TcpStream::connect(address).unwrap();
        output.unwrap()
    });
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{printed}");
    assert!(output.status.success() && printed.contains("All tests passed"));
}
