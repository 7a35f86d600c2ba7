use std::{error::Error, time::Duration};
use tidings_tokio::{Handle, MemberRequest, Options, core::Config, core::Seeds, mpsc};

async fn run(node: &Handle, seed: &str) -> Result<String, Box<dyn Error>> {
    node.set_property("version", "1.2").await?;
    node.seek(Seeds::new([seed], Duration::from_secs(1))).await?; // keeps joining in the background
    node.synced().await?;
    let owner = node.view().owner(b"cart/42", |_| true).ok_or("no owner")?.name().to_owned();
    let response = node.request(&owner, "hello", Duration::from_secs(5)).await?;
    Ok(format!("{owner} {} says {response:?}", node.property(&owner, "version").unwrap_or_default()))
}

fn with_handler(mut options: Options) -> Options {
    let (sender, mut requests) = mpsc::channel(256);
    options.requests = Some(sender); // also enables properties
    tokio::spawn(async move {
        while let Some(MemberRequest { body, reply, .. }) = requests.recv().await {
            reply.answer(body.to_ascii_uppercase());
        }
    });
    options
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: NAME ADDRESS SEED_ADDRESS");
    let node = tidings_tokio::spawn(Config::lan(arg(1)?, arg(2)?.parse()?), with_handler(Options::default()))?;
    println!("{}", run(&node, &arg(3)?).await?);
    Err(node.ended().await.into())
}
