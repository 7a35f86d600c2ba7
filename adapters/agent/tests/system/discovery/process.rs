//! Other programs that register and stand for election, to be stopped and killed: this test as a child of itself.

use std::time::Duration;

use tidings_client::discovery::{Discovery, Registration};
use tokio::time::sleep;

use crate::support::{Command, Process};

/// What a child is to do, and where.
const STORE: &str = "TIDINGS_TEST_STORE";
const ROLE: &str = "TIDINGS_TEST_ROLE";
/// Its parent kills it long before.
const RUN_TIME_MAX: Duration = Duration::from_secs(300);

/// Starts a program that registers the service `name`, with its name as the ID.
pub(crate) fn registers(store: &str, name: &str, ttl: Duration) -> Process {
    start(store, &format!("register {name} {}", ttl.as_secs()))
}

/// Starts a program that stands for the election `name` again and again. It prints `leads TOKEN` and `lost TOKEN`.
pub(crate) fn stands(store: &str, name: &str, ttl: Duration) -> Process {
    start(store, &format!("stand {name} {}", ttl.as_secs()))
}

fn start(store: &str, role: &str) -> Process {
    Command::new(std::env::current_exe().unwrap())
        .line("--exact discovery::process::child --ignored --nocapture")
        .envs([(STORE, store), (ROLE, role)])
        .spawn()
}

#[tokio::test]
#[ignore = "other tests start it as a process"]
async fn child() {
    let (Ok(store), Ok(role)) = (std::env::var(STORE), std::env::var(ROLE)) else { return };
    let discovery = Discovery::open(&store).unwrap();
    let [what, name, ttl] = role.split(' ').collect::<Vec<_>>()[..] else { panic!("{role}") };
    let ttl = Duration::from_secs(ttl.parse().unwrap());
    let work = async {
        if what == "register" {
            let service = Registration::new(name, 80).host("child").id(name).ttl(ttl);
            let registered = discovery.register(service).unwrap();
            registered.accepted().await.unwrap();
            std::future::pending::<()>().await;
        }
        loop {
            let leadership = discovery.election(name).ttl(ttl).proposal("child").lead().await.unwrap();
            println!("leads {}", leadership.token());
            leadership.lost().await;
            println!("lost {}", leadership.token());
        }
    };
    tokio::select! {
        () = work => {}
        () = sleep(RUN_TIME_MAX) => {}
    }
}
