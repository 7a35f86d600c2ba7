//! Turns the text of policies into rule tables, which all cached tokens with those policies share.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tidings_agent_access::rules::{self, entries};
use tidings_agent_access::{POLICY_RULES_MAX, Rights, Rule, identity_rules, sha256};
use tidings_agent_config::{POLICY_BYTES_MAX, hcl};
use tidings_agent_web::response::written;

type Digest = [u8; 32];

/// Reads rules as Consul does, without expanding escapes for templates.
pub(crate) fn parse_rules(text: &str) -> Result<Vec<Rule>, String> {
    if text.len() > POLICY_BYTES_MAX {
        return Err(format!("the rules exceed the limit of {POLICY_BYTES_MAX} bytes"));
    }
    let (value, mut all) = (hcl::parse_verbatim(text)?, Vec::new());
    for (word, value) in entries(&value).ok_or("the rules are not an object")? {
        // These exist only in the service mesh.
        if !matches!(word, "identity" | "identity_prefix") {
            rules::read(word, value, &mut all).map_err(|fault| fault.reason)?;
        }
    }
    if all.len() > POLICY_RULES_MAX {
        return Err(format!("too many rules ({}); the limit is {POLICY_RULES_MAX}", all.len()));
    }
    Ok(all)
}

#[derive(Clone)]
pub(crate) struct Compiled(Digest, Arc<Rights>);

#[derive(Default)]
pub(crate) struct Compiler {
    policies: BTreeMap<Digest, Weak<Rights>>,
    combinations: BTreeMap<Digest, Combination>,
    /// The number of the latest combination.
    number: usize,
    /// The number of entries after the last pruning.
    live: usize,
}

struct Combination {
    rights: Weak<Rights>,
    number: usize,
    /// Keeps them available to other tokens.
    _policies: Vec<Compiled>,
}

impl Compiler {
    pub(crate) fn policy(&mut self, text: &str) -> Option<Compiled> {
        let digest = sha256(&[text.as_bytes()]);
        let known = self.policies.get(&digest).and_then(Weak::upgrade);
        let rights = known.or_else(|| Some(Arc::new(Rights::new(parse_rules(text).ok()?))))?;
        self.policies.insert(digest, Arc::downgrade(&rights));
        Some(Compiled(digest, rights))
    }

    /// Returns the same rights and number for the same arguments, as long as a token has them.
    pub(crate) fn combine(
        &mut self,
        policies: Vec<Compiled>,
        services: &[String],
        nodes: &[String],
        allows_by_default: bool,
    ) -> (Arc<Rights>, usize) {
        let digests = Vec::from_iter(policies.iter().flat_map(|it| it.0));
        let digest = sha256(&[&written(&(services, nodes, allows_by_default)), &digests]);
        if let Some(known) =
            self.combinations.get(&digest).and_then(|it| Some((it.rights.upgrade()?, it.number)))
        {
            return known;
        }
        let identities = Rights::new(identity_rules(services, nodes));
        let rights =
            Arc::new(Rights::union(policies.iter().map(|it| &*it.1).chain([&identities]), allows_by_default));
        self.number += 1;
        self.combinations.insert(
            digest,
            Combination { rights: Arc::downgrade(&rights), number: self.number, _policies: policies },
        );
        (rights, self.number)
    }

    /// Numbers rules that belong to no policy.
    pub(crate) fn standalone(&mut self, rules: impl IntoIterator<Item = Rule>) -> (Arc<Rights>, usize) {
        self.number += 1;
        (Arc::new(Rights::new(rules)), self.number)
    }

    /// Takes amortized constant time.
    pub(crate) fn prune(&mut self) {
        if self.combinations.len() + self.policies.len() > self.live + self.live / 8 {
            self.combinations.retain(|_, it| it.rights.strong_count() > 0);
            self.policies.retain(|_, it| it.strong_count() > 0);
            self.live = self.combinations.len() + self.policies.len();
        }
    }
}
