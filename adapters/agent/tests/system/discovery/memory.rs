//! The suite over a store that is a few maps: what fails here is the suite's fault, or the client's.

use tidings_client::discovery::Discovery;
use tidings_client::discovery::store::memory::Memory;

use crate::discovery::suite::{self, Place, Trouble};

impl Place for Memory {
    fn discovery(&self) -> Discovery {
        Discovery::with_store(self.clone())
    }

    fn suffer(&mut self, trouble: Trouble) -> bool {
        match trouble {
            Trouble::Stop => self.hang(),
            Trouble::Kill => self.cut(),
            Trouble::GoOn | Trouble::Start => self.heal(),
            Trouble::StartEmpty => {
                self.forget();
                self.heal();
            }
        }
        true
    }
}

#[tokio::test]
async fn memory_is_a_store() {
    suite::all(Memory::new()).await;
}
