//! Describes the flags of each command.

use clap::{Arg, Parser};
use tidings_agent_command::flags::{configure, description, documented};

/// A flag as packages show it: in manual pages and shell completions.
pub(crate) struct FlagHelp {
    /// Without dashes.
    pub(crate) name: String,
    /// What its value is called; `None`: a switch.
    pub(crate) value: Option<String>,
    pub(crate) help: String,
}

/// The flags of the agent, sorted by name.
pub(crate) fn of_agent() -> Vec<FlagHelp> {
    let flags = tidings_agent_config::Flags::all().into_iter().map(|flag| FlagHelp {
        name: flag.name.to_owned(),
        value: Some(flag.value.to_owned()).filter(|value| !value.is_empty()),
        help: flag.help,
    });
    flags.collect()
}

/// The flags of a client command, sorted by name.
pub(crate) fn shown<F: Parser>() -> Vec<FlagHelp> {
    let mut command = configure(F::command());
    command.build();
    let mut flags: Vec<FlagHelp> = documented(&command).filter_map(shown_flag).collect();
    flags.sort_by(|a, b| a.name.cmp(&b.name));
    flags
}

fn shown_flag(arg: &Arg) -> Option<FlagHelp> {
    let name = arg.get_long()?.to_owned();
    let is_switch = arg.get_value_parser().type_id() == std::any::TypeId::of::<bool>();
    let value = arg.get_value_names().and_then(|names| names.first()).map(ToString::to_string);
    Some(FlagHelp { name, value: value.filter(|_| !is_switch), help: description(arg) })
}
