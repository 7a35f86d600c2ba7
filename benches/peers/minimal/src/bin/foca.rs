//! A foca member that prints the cluster size every second. Arguments: its address and a seed address.

use std::net::SocketAddr;
use std::time::Duration;

use foca::{AccumulatingRuntime, Config, Foca, PostcardCodec};
use tokio::net::UdpSocket;
use tokio::time::{Instant, interval, sleep_until};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ADDRESS SEED_ADDRESS");
    let address: SocketAddr = arg(1)?.parse()?;
    let (socket, mut buffer) = (UdpSocket::bind(address).await?, [0; 1500]);
    let mut node = Foca::new(address, Config::simple(), rand::rng(), PostcardCodec);
    let (mut outputs, mut timers, mut report) =
        (AccumulatingRuntime::new(), Vec::new(), interval(Duration::from_secs(1)));
    node.announce(arg(2)?.parse()?, &mut outputs)?;
    loop {
        while let Some((to, packet)) = outputs.to_send() {
            socket.send_to(&packet, to).await?;
        }
        while let Some((delay, timer)) = outputs.to_schedule() {
            timers.push((Instant::now() + delay, timer));
        }
        while outputs.to_notify().is_some() {}
        timers.sort_by_key(|(due, _)| *due);
        let due = timers.first().map_or_else(Instant::now, |(due, _)| *due);
        tokio::select! {
            length = socket.recv(&mut buffer) => node.handle_data(&buffer[..length?], &mut outputs)?,
            () = sleep_until(due), if !timers.is_empty() => node.handle_timer(timers.remove(0).1, &mut outputs)?,
            _ = report.tick() => println!("{} members", node.num_members() + 1),
        }
    }
}
