//! Times how long 50,000 properties take from one member to four others, over loopback sockets. Each has its own thread.

use std::time::{Duration, Instant};

use tidings_core::Config;
use tidings_tokio::Options;

const PROPERTIES: usize = 50_000;
const TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut members = Vec::new();
    for index in 0..5 {
        let mut config = Config::lan(format!("member-{index}"), "127.0.0.1:0".parse()?);
        config.registry.enabled = true;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let entered = (index > 0).then(|| runtime.enter());
        members.push(tidings_tokio::spawn(config, Options::default())?);
        drop(entered);
        std::thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
    }
    for member in &members[1..] {
        member.join(vec![members[0].local_addr().to_string()], false).await?;
    }
    // Lets the syncs that follow a join finish.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let start = Instant::now();
    for key in 0..PROPERTIES {
        members[0].set_property(format!("task/{key}"), "running").await?;
    }
    let digest = members[0].registry().records().digest();
    while members.iter().any(|member| member.registry().records().digest() != digest) {
        if start.elapsed() > TIMEOUT {
            return Err(format!("the members still differ after {TIMEOUT:?}").into());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    println!("all members have {PROPERTIES} properties after {:.2?}", start.elapsed());
    Ok(())
}
