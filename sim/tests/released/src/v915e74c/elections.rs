//! Leader election, through the client library and with the core's state machine.

use std::time::Duration;

use tidings_client::discovery::Discovery;
use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::store::{Ballots, Store};
use tidings_core::Time;
use tidings_core::discovery::{Bid, Candidate, Outcome, Standing};
use tokio::time::{Instant, timeout};

const TTL: Duration = Duration::from_secs(15);

#[tokio::test(start_paused = true)]
async fn the_next_candidate_leads_until_the_store_hangs() {
    let store = Memory::new();
    let election = |name: &str| Discovery::with_store(store.clone()).election("cron").ttl(TTL).proposal(name);
    let first = election("a").lead().await.unwrap();
    assert!(first.sure_until() > Instant::now().into_std());
    let next = election("b");
    let mut waiting = std::pin::pin!(next.lead());
    assert!(timeout(2 * TTL, &mut waiting).await.is_err());

    let token = first.token();
    first.resign().await.unwrap();
    let second = timeout(TTL, waiting).await.unwrap().unwrap();
    assert!(second.token() > token);
    store.silence();
    timeout(TTL, second.lost()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_program_calls_the_store_directly() {
    let store = Memory::new();
    let ballots: &dyn Ballots = store.ballots().unwrap();
    let seat = ballots.stand("cron", b"a", TTL).await.unwrap();
    let token = ballots.turn(&seat).await.unwrap();
    ballots.hold(&seat).await.unwrap();
    let leader = ballots.leader("cron", None).await.unwrap().0.unwrap();
    assert_eq!((leader.proposal, leader.token), (b"a".to_vec(), token));
    ballots.resign(&seat).await.unwrap();
}

#[test]
fn a_program_drives_a_candidate() {
    let now = Time::ZERO;
    let mut candidate = Candidate::new(TTL, [1; 32], now);
    assert_eq!(candidate.poll_request(now), Some(Bid::Stand));
    candidate.handle_outcome(now, Outcome::Done);
    assert_eq!(candidate.poll_request(now), Some(Bid::Turn));
    candidate.handle_turn(now, Ok(7));
    assert_eq!(candidate.standing(now), Standing::Leading { token: 7, sure_until: now + TTL * 2 / 3 });

    let now = candidate.poll_timeout().unwrap();
    assert_eq!(candidate.poll_request(now), Some(Bid::Hold));
    candidate.handle_outcome(now, Outcome::Done);
    candidate.resign(now);
    assert_eq!(candidate.poll_request(now), Some(Bid::Resign));
    candidate.handle_outcome(now, Outcome::Done);
    assert!(candidate.is_over());
}
