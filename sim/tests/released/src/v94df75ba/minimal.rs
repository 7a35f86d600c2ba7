//! A short driver that forms a cluster. Its TCP calls can block, so start from `mio.rs` for production.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::{collections::BTreeMap, error::Error, time::Duration, time::Instant};
use tidings_core::{Command, Config, Input, Node, Output, StreamAction, StreamEvent, StreamId, Time, Token};

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    run(args.next().ok_or("usage: minimal ADDRESS [JOIN...]")?.parse()?, args.collect())
}

pub(crate) fn run(addr: SocketAddr, addresses: Vec<String>) -> Result<(), Box<dyn Error>> {
    let (udp, tcp, start) = (UdpSocket::bind(addr)?, TcpListener::bind(addr)?, Instant::now());
    udp.set_read_timeout(Some(Duration::from_millis(10)))?; // polls instead of using `poll_timeout`
    tcp.set_nonblocking(true)?;
    let now = || Time::ZERO + start.elapsed();
    let seed = [7; 32]; // in production, use the operating system's random number generator
    let mut node = Node::new(Config::lan(addr.to_string(), addr), seed, now())?;
    let command = Command::Join { addresses, replay: false };
    node.handle_input(now(), Input::Command { token: Token(0), command })?;
    let (mut streams, mut accepted, mut buffer) = (BTreeMap::new(), 0, [0; 65_535]);
    loop {
        while let Some(output) = node.poll_output() {
            match output {
                Output::Datagram { to, payload } => _ = udp.send_to(&payload, to),
                Output::Stream { id, action: StreamAction::Connect { to } } => {
                    // The node times out a stream that fails to connect or to write.
                    if let Ok(stream) = TcpStream::connect_timeout(&to, Duration::from_millis(200)) {
                        streams.insert(id, stream);
                        node.handle_input(now(), Input::Stream { id, event: StreamEvent::Connected })?;
                    }
                }
                Output::Stream { id, action: StreamAction::Send(bytes) } => {
                    streams.get_mut(&id).map(|it| it.set_nonblocking(false).and(it.write_all(&bytes)));
                }
                Output::Stream { id, action: StreamAction::Close } => _ = streams.remove(&id),
                other => println!("{other:?}"), // events, and the result of the join
            }
        }
        if let Ok((len, from)) = udp.recv_from(&mut buffer) {
            node.handle_input(now(), Input::Datagram { from, payload: &buffer[..len] })?;
        }
        while let Ok((stream, from)) = tcp.accept() {
            let id = StreamId::accepted(accepted);
            accepted += 1;
            streams.insert(id, stream);
            node.handle_input(now(), Input::Stream { id, event: StreamEvent::Accepted { from } })?;
        }
        for (&id, stream) in &mut streams {
            let event = match stream.set_nonblocking(true).and_then(|()| stream.read(&mut buffer)) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                Ok(0) | Err(_) => StreamEvent::Closed,
                Ok(len) => StreamEvent::Data(&buffer[..len]),
            };
            node.handle_input(now(), Input::Stream { id, event })?;
        }
        node.handle_input(now(), Input::Timeout)?;
    }
}
