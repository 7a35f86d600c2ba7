//! Turns servers into the store.

use serde_json::Value;
use tidings_replica::File;

use super::translator::Translator;

impl Translator<'_> {
    pub(super) fn store(&mut self) {
        let (bootstrap, expected) =
            (self.consul.is_on("bootstrap"), self.consul.number("bootstrap_expect").unwrap_or(0));
        let may_create = bootstrap || expected != 0;
        let is_voter =
            self.is_server() && !self.consul.is_on("non_voting_server") && !self.consul.is_on("read_replica");
        let has = |file: File| {
            self.data_dir().is_some_and(|dir| dir.join(file.name()).metadata().is_ok_and(|it| it.len() > 0))
        };
        let (has_store, has_replica) = (has(File::Store), has(File::Log));
        if self.is_server() && !may_create && !self.is_dev {
            self.ours.set("store_bootstrap", false);
        }
        let store = match expected {
            _ if may_create && !self.is_server() => {
                Err("'bootstrap' and 'bootstrap_expect' require 'server'".to_owned())
            }
            _ if self.overlay.has("store") || self.overlay.has("store.endpoints") => return,
            _ if !is_voter => Ok(false.into()),
            2.. if bootstrap || self.is_dev => {
                Err("'bootstrap_expect' cannot be combined with 'bootstrap' or -dev".to_owned())
            }
            // Operators remove `bootstrap` after the first start.
            0 if bootstrap || self.is_dev || has_store && !has_replica => Ok(true.into()),
            0 => {
                if !has_replica {
                    let text = "this server has neither 'bootstrap' nor 'bootstrap_expect', so it creates no store. It is \
                                a spare for a replicated store, and adds no redundancy to a store on a single server";
                    self.warnings.push(text.to_owned());
                }
                Ok(3.into())
            }
            1 => Ok(true.into()),
            3 | 5 => Ok(Value::from(expected)),
            _ => Err(format!(
                "'bootstrap_expect' is {expected}, but the store has 1, 3 or 5 voters. Use one of these numbers, or set \
                 'store' in the overlay. Additional servers become spares"
            )),
        };
        match store {
            Ok(store) => self.ours.set("store", store),
            Err(problem) => self.problems.push(problem),
        }
    }
}
