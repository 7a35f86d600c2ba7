//! Work that is done once, however many programs stand by to do it.
//!
//! ```text
//! tidings agent -dev
//! cargo run --example cron -- a
//! cargo run --example cron -- b
//! ```
//!
//! Ctrl-C hands over at once; after `kill -9` the next one follows when the seat's time is over.

use std::time::Duration;

use tidings_client::discovery::Discovery;
use tokio::signal::ctrl_c;
use tokio::time::interval;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let name = std::env::args().nth(1).ok_or("usage: cron NAME")?;
    let election = Discovery::from_env()?.election("cleaner").proposal(&*name);
    loop {
        println!("{name} stands by");
        let Some(leadership) = election.lead_unless(ctrl_c()).await? else { return Ok(()) };
        let token = leadership.token();
        let work = async {
            let mut every = interval(Duration::from_secs(5));
            loop {
                tokio::select! {
                    _ = every.tick() => clean_up(&name, token).await,
                    _ = ctrl_c() => return,
                }
            }
        };
        // The work is dropped where it stands as soon as another candidate might lead.
        match leadership.run(work).await {
            Ok(()) => return Ok(leadership.resign().await?),
            Err(lost) => println!("{name} stops: {lost}"),
        }
    }
}

/// Whatever is written to should refuse a smaller token than it has seen: then a program that stood still in the middle
/// of its work, and goes on when another one leads, does no harm.
async fn clean_up(name: &str, token: u64) {
    println!("{name} cleans up, with token {token}");
}
