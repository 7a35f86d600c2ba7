//! The `mio` example passes the published checks, with the code that their README shows.

use tidings_conformance::{Check, Failure, run};
use tidings_core::Input;

use crate::own_loop::example::Agent;

#[test]
fn the_driver_conforms() -> Result<(), Failure> {
    run(Check::all(), |app| {
        let mut agent = Agent::new(app.config(), Some(app.data_dir()))?;
        while app.is_running() {
            agent.turn()?;
            while let Some((token, command)) = app.poll_command() {
                agent.input(Input::Command { token, command });
            }
            agent.told.drain(..).for_each(|output| app.handle_output(output));
        }
        Ok(())
    })
}
