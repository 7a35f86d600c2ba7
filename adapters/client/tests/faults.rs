//! Random faults of each program's link to the store, in virtual time: there are never two valid leaders, tokens grow,
//! and every service is back within five seconds.
#![cfg(feature = "discovery")]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::store::{Boxed, Elections, Leader, Lease, Store, Version};
use tidings_client::discovery::{Discovery, Error, Instance, Leadership, Registration};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// Number of runs; the variable `SEEDS` overrides it.
const SEEDS: u64 = 50;

/// A store behind one program's faulty link.
#[derive(Clone)]
struct Line {
    store: Memory,
    state: watch::Sender<State>,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Up,
    Slow(Duration),
    Cut,
    Silent,
}

impl Line {
    fn new(store: &Memory) -> Line {
        Line { store: store.clone(), state: watch::Sender::new(State::Up) }
    }

    async fn pass(&self) -> Result<(), Error> {
        let mut state = self.state.subscribe();
        loop {
            let now = *state.borrow_and_update();
            match now {
                State::Up => return Ok(()),
                State::Slow(delay) => {
                    sleep(delay).await;
                    return Ok(());
                }
                State::Cut => return Err(Error::unreachable("the store", "the line was cut")),
                State::Silent => drop(state.changed().await),
            }
        }
    }

    /// A request goes there, and its answer comes back; either may get lost.
    fn by<'a, T: Send + 'a>(&'a self, request: Boxed<'a, T>) -> Boxed<'a, T> {
        Box::pin(async move {
            self.pass().await?;
            let answer = request.await;
            self.pass().await?;
            answer
        })
    }
}

impl Store for Line {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        self.by(self.store.put(instance, ttl))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        self.by(self.store.keep(lease))
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        self.by(self.store.remove(lease))
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        self.by(self.store.read(service, after))
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        self.by(self.store.services())
    }

    fn ballots(&self) -> Option<&dyn Elections> {
        Some(self)
    }
}

impl Elections for Line {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease> {
        self.by(self.store.stand(election, proposal, ttl))
    }

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64> {
        self.by(self.store.turn(seat))
    }

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        self.by(self.store.hold(seat))
    }

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()> {
        self.by(self.store.resign(seat))
    }

    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)> {
        self.by(self.store.leader(election, after))
    }
}

/// A seeded RNG.
struct SeededRng(u64);

impl SeededRng {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ mixed >> 31) % end
    }
}

/// Leads whenever it can, and checks for another valid leader at that moment.
async fn lead_again_and_again(discovery: Discovery, leaders: Arc<Mutex<Vec<Arc<Leadership>>>>) {
    loop {
        let election = discovery.election("one").ttl(Duration::from_secs(5));
        let leadership = Arc::new(election.lead().await.unwrap());
        {
            let mut leaders = leaders.lock().unwrap();
            let (now, token) = (Instant::now().into_std(), leadership.token());
            for other in leaders.iter() {
                assert!(other.valid_until() <= now, "{other:?} is sure beside {leadership:?}");
                assert!(other.token() < token, "{leadership:?} comes after {other:?}");
            }
            leaders.push(leadership.clone());
        }
        leadership.lost().await;
    }
}

async fn run(seed: u64) -> usize {
    let (store, mut chance) = (Memory::new(), SeededRng(seed));
    let lines: Vec<Line> = (0..3).map(|_| Line::new(&store)).collect();
    let programs: Vec<Discovery> = lines.iter().cloned().map(Discovery::with_store).collect();
    let services = programs.iter().enumerate().map(|(n, program)| {
        let service = Registration::new("web", 80).host("h").id(n.to_string()).ttl(Duration::from_secs(6));
        program.register(service).unwrap()
    });
    let services: Vec<_> = services.collect();
    let leaders = Arc::default();
    let candidates: Vec<_> = programs
        .iter()
        .map(|program| tokio::spawn(lead_again_and_again(program.clone(), Arc::clone(&leaders))))
        .collect();
    for _ in 0..30 {
        let state = match chance.below(5) {
            0 | 1 => State::Up,
            2 => State::Slow(Duration::from_millis(chance.below(2000))),
            3 => State::Cut,
            _ => State::Silent,
        };
        lines[chance.below(3) as usize].state.send_replace(state);
        sleep(Duration::from_millis(chance.below(8000))).await;
    }
    for line in &lines {
        line.state.send_replace(State::Up);
    }
    sleep(Duration::from_secs(5)).await;
    let view = Discovery::with_store(store).list("web").await.unwrap();
    assert_eq!(view.available().len(), services.len(), "five seconds after all lines are up");
    for candidate in &candidates {
        // A failed assertion has ended the task.
        assert!(!candidate.is_finished());
        candidate.abort();
    }
    let leaders = leaders.lock().unwrap();
    leaders.len()
}

#[test]
fn one_leads_at_a_time_and_every_service_is_back() {
    let seeds = std::env::var("SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let mut led = 0;
    for seed in 0..seeds {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let run = async { timeout(Duration::from_secs(3600), run(seed)).await.expect("it ends") };
        let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(run)));
        led += done.unwrap_or_else(|_| panic!("with seed {seed}"));
    }
    assert!(led as u64 > seeds, "{led} leaders in {seeds} runs");
}
