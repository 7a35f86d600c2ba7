#[test]
fn both_members_reach_the_same_owner() -> turmoil::Result {
    for seed in 0..10 {
        let mut sim = turmoil::Builder::new().rng_seed(seed).build();
        for (name, peer) in [("a", "b"), ("b", "a")] {
            sim.client(name, async move {
                let config = Config::lan(name, "0.0.0.0:7946".parse()?);
                let node = tidings_tokio::turmoil::spawn(config, with_handler(Options::default()), seed)?;
                assert_eq!(run(&node, peer).await?, r#"a 1.2 says b"HELLO""#);
                tokio::time::sleep(Duration::from_secs(3)).await; // keeps serving the peer
                Ok(())
            });
        }
        sim.run()?;
    }
    Ok(())
}
