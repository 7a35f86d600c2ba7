//! What a set of rules allows (`adapters/agent/docs/access.md#rules`).

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use super::rules::{Level, Resource, Rule};

/// Rules, arranged so that an authorization is two binary searches in each policy that covers the resource.
#[derive(Debug, Default)]
pub struct Rights([Tables; Resource::ALL.len()]);

/// The rules of one resource. Tokens share the tables of their policies.
#[derive(Debug, Default)]
struct Tables {
    tables: Vec<Arc<Table>>,
    summary: OnceLock<Summary>,
}

/// For reading and for writing: whether all names are allowed, and whether any is.
#[derive(Debug)]
struct Summary {
    all: [bool; 2],
    any: [bool; 2],
}

/// One policy's rules for one resource. Both lists are sorted, and have each name once.
#[derive(Debug, Default)]
struct Table {
    exact: Vec<Rule>,
    prefixes: Vec<Rule>,
    /// For each prefix, the index of the longest other one that it begins with.
    parents: Vec<Option<usize>>,
}

impl PartialEq for Rights {
    fn eq(&self, other: &Rights) -> bool {
        self.rules() == other.rules()
    }
}

impl Eq for Rights {}

/// One rule for each name, sorted. Equal results allow the same.
fn merge(rules: impl IntoIterator<Item = Rule>) -> Vec<Rule> {
    let folded = |rule: Rule| match fold(rule.resource, rule.name.as_bytes()) {
        Cow::Owned(name) => Rule { name: String::from_utf8_lossy(&name).into(), ..rule },
        Cow::Borrowed(_) => rule,
    };
    let mut rules: Vec<Rule> = rules.into_iter().map(folded).collect();
    // Descending, so that the greatest level of each name stays.
    rules.sort_by(|a, b| b.cmp(a));
    rules.dedup_by(|a, b| (a.resource, a.is_prefix, &a.name) == (b.resource, b.is_prefix, &b.name));
    rules.reverse();
    rules
}

/// A name as rules compare it. Each character is folded by itself, so that a prefix stays one.
fn fold(resource: Resource, name: &[u8]) -> Cow<'_, [u8]> {
    if !resource.ignores_case() || name.iter().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase()) {
        return Cow::Borrowed(name);
    }
    let name = String::from_utf8_lossy(name);
    let lower = name.chars().flat_map(char::to_lowercase).map(|c| if c == 'ς' { 'σ' } else { c });
    Cow::Owned(lower.collect::<String>().into_bytes())
}

impl Rights {
    pub fn new(rules: impl IntoIterator<Item = Rule>) -> Rights {
        let mut rights = Rights::default();
        for rules in merge(rules).chunk_by(|a, b| a.resource == b.resource) {
            let mut table = Table::default();
            rules.iter().for_each(|rule| table.push(rule.clone()));
            rights.0[rules[0].resource as usize].tables = vec![Arc::new(table)];
        }
        rights
    }

    /// Combines policies without copying their rules. As in Consul, `allows_by_default` does not extend to `acl`.
    pub fn union<'a>(parts: impl IntoIterator<Item = &'a Rights>, allows_by_default: bool) -> Rights {
        let mut union = Rights::default();
        parts.into_iter().for_each(|part| union.add(part));
        if allows_by_default {
            let has_gaps =
                |it: &Resource| *it != Resource::Acl && union.0[*it as usize].longest_prefix(b"").is_none();
            let defaults =
                Resource::ALL.into_iter().filter(has_gaps).map(|it| Rule::prefix(it, "", Level::Write));
            union.add(&Rights::new(defaults));
        }
        union
    }

    fn add(&mut self, other: &Rights) {
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| own.tables.extend_from_slice(&other.tables));
    }

    /// All rules that count. Those of each resource start with its prefixes.
    pub fn rules(&self) -> Vec<Rule> {
        let tables = self.0.iter().flat_map(|it| &it.tables);
        let mut rules = merge(tables.flat_map(|table| table.exact.iter().chain(&table.prefixes)).cloned());
        rules.sort_by_key(|rule| (rule.resource, !rule.is_prefix));
        rules
    }

    /// The rule that decides about a name: the exact one, or else the longest prefix.
    pub fn rule(&self, resource: Resource, name: &[u8]) -> Option<&Rule> {
        let (tables, name) = (&self.0[resource as usize], &*fold(resource, name));
        tables.exact(name).or_else(|| tables.longest_prefix(name))
    }

    pub fn allows(&self, level: Level, resource: Resource, name: &[u8]) -> bool {
        self.rule(resource, name).is_some_and(|rule| rule.level.grants(level))
    }

    /// Whether every name that begins with `prefix` is allowed.
    pub fn allows_all(&self, level: Level, resource: Resource, prefix: &[u8]) -> bool {
        let tables = &self.0[resource as usize];
        match prefix {
            [] => tables.summary().all.get(level as usize) == Some(&true),
            _ => tables.levels_below(&fold(resource, prefix)).all(|it| it.grants(level)),
        }
    }

    /// Whether some name that begins with `prefix` is allowed.
    pub(crate) fn allows_any(&self, level: Level, resource: Resource, prefix: &[u8]) -> bool {
        let tables = &self.0[resource as usize];
        match prefix {
            [] => tables.summary().any.get(level as usize) == Some(&true),
            _ => tables.levels_below(&fold(resource, prefix)).any(|it| it.grants(level)),
        }
    }
}

impl Tables {
    fn exact(&self, name: &[u8]) -> Option<&Rule> {
        let found = self.tables.iter().filter_map(|table| {
            Some(&table.exact[table.exact.binary_search_by(|rule| rule.name.as_bytes().cmp(name)).ok()?])
        });
        found.max_by_key(|rule| rule.level)
    }

    fn longest_prefix(&self, name: &[u8]) -> Option<&Rule> {
        let found = self.tables.iter().filter_map(|table| Some(&table.prefixes[table.longest_prefix(name)?]));
        found.max_by_key(|rule| (rule.name.len(), rule.level))
    }

    /// The levels that names with this prefix can have.
    fn levels_below(&self, prefix: &[u8]) -> impl Iterator<Item = Level> {
        let below =
            self.tables.iter().flat_map(|table| [&table.exact, &table.prefixes]).flat_map(move |rules| {
                let first = rules.partition_point(|rule| rule.name.as_bytes() < prefix);
                rules[first..].iter().take_while(move |rule| rule.name.as_bytes().starts_with(prefix))
            });
        // Another policy may have a stronger rule for the same name.
        let deciding = below.map(|rule| match rule.is_prefix {
            _ if self.tables.len() == 1 => Some(rule),
            true => self.longest_prefix(rule.name.as_bytes()),
            false => self.exact(rule.name.as_bytes()),
        });
        std::iter::once(self.longest_prefix(prefix))
            .chain(deciding)
            .map(|rule| rule.map_or(Level::Deny, |it| it.level))
    }

    fn summary(&self) -> &Summary {
        self.summary.get_or_init(|| Summary {
            all: [Level::Read, Level::Write].map(|needed| self.levels_below(b"").all(|it| it.grants(needed))),
            any: [Level::Read, Level::Write].map(|needed| self.levels_below(b"").any(|it| it.grants(needed))),
        })
    }
}

impl Table {
    /// Rules must come in sorted order.
    fn push(&mut self, rule: Rule) {
        if rule.is_prefix {
            self.parents.push(self.longest_prefix(rule.name.as_bytes()));
            self.prefixes.push(rule);
        } else {
            self.exact.push(rule);
        }
    }

    /// Whatever sorts between a name and a prefix of it begins with that prefix. So the longest one is the last rule
    /// that does not sort after the name, or an ancestor of that rule.
    fn longest_prefix(&self, name: &[u8]) -> Option<usize> {
        let last = self.prefixes.partition_point(|rule| rule.name.as_bytes() <= name).checked_sub(1);
        std::iter::successors(last, |index| self.parents[*index])
            .find(|index| name.starts_with(self.prefixes[*index].name.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    const LEVELS: [Level; 2] = [Level::Read, Level::Write];

    /// One of few names, so that rules meet.
    fn name(seed: u8) -> String {
        (0..seed % 4).map(|at| ['a', 'b', 'A', '/'][usize::from(seed >> (2 + 2 * at)) % 4]).collect()
    }

    fn rule(resource: Resource, (seed, kind): (u8, u8)) -> Rule {
        let level = [Level::Read, Level::Write, Level::Deny][usize::from(kind % 3)];
        Rule { resource, is_prefix: kind & 4 == 0, name: name(seed).into(), level }
    }

    /// The manual's words, without any index.
    fn naive(rules: &[Rule], needed: Level, name: &str, fold: fn(&str) -> String) -> bool {
        let matches = |rule: &&Rule| match rule.is_prefix {
            true => fold(name).starts_with(&fold(&rule.name)),
            false => fold(name) == fold(&rule.name),
        };
        let best = rules.iter().filter(matches).max_by_key(|it| (!it.is_prefix, it.name.len(), it.level));
        best.is_some_and(|rule| rule.level == Level::Write || rule.level == needed)
    }

    quickcheck! {
        fn a_naive_implementation_agrees(seeds: Vec<(u8, u8)>) -> bool {
            [Resource::Key, Resource::Service].into_iter().all(|resource| {
                let fold = if resource == Resource::Key { str::to_owned } else { str::to_lowercase };
                let rules: Vec<Rule> = seeds.iter().take(12).map(|seed| rule(resource, *seed)).collect();
                let rights = Rights::new(rules.clone());
                (0..=255).map(name).all(|name| LEVELS.iter().all(|level| {
                    rights.allows(*level, resource, name.as_bytes()) == naive(&rules, *level, &name, fold)
                }))
            })
        }

        fn shared_tables_decide_like_merged_rules(seeds: Vec<(u8, u8)>) -> bool {
            let rules = Vec::from_iter(seeds.iter().take(12).map(|seed| rule(Resource::Key, *seed)));
            let policies = Vec::from_iter(rules.chunks(3).map(|rules| Rights::new(rules.to_vec())));
            let (shared, merged) = (Rights::union(&policies, false), Rights::new(rules));
            (0..=255).map(name).all(|name| LEVELS.iter().all(|level| {
                [Rights::allows, Rights::allows_all, Rights::allows_any].iter().all(|allows| {
                    let allows = |rights| allows(rights, *level, Resource::Key, name.as_bytes());
                    allows(&shared) == allows(&merged)
                })
            }))
        }

        fn a_further_denial_never_allows_more(seeds: Vec<(u8, u8)>, denied: (u8, u8)) -> bool {
            let rules = || seeds.iter().take(12).map(|seed| rule(Resource::Key, *seed));
            let denial = Rule { level: Level::Deny, ..rule(Resource::Key, denied) };
            let (before, after) = (Rights::new(rules()), Rights::new(rules().chain([denial])));
            (0..=255).map(name).all(|name| LEVELS.iter().all(|level| {
                [Rights::allows, Rights::allows_all, Rights::allows_any].iter().all(|allows| {
                    let allows = |rights| allows(rights, *level, Resource::Key, name.as_bytes());
                    allows(&before) || !allows(&after)
                })
            }))
        }

        fn a_prefix_is_authorized_like_the_names_below_it(seeds: Vec<(u8, u8)>, prefix: u8) -> bool {
            let rights = Rights::new(seeds.iter().take(8).map(|seed| rule(Resource::Key, *seed)));
            let prefix = name(prefix);
            // No rule has a `z`, so these stand for all names that no exact rule has.
            let names = (0..=255).map(name).flat_map(|name| [format!("{name}z"), name]);
            let names: Vec<String> = names.filter(|name| name.starts_with(&prefix)).collect();
            LEVELS.iter().all(|level| {
                let allows = |name: &String| rights.allows(*level, Resource::Key, name.as_bytes());
                rights.allows_all(*level, Resource::Key, prefix.as_bytes()) == names.iter().all(allows)
                    && rights.allows_any(*level, Resource::Key, prefix.as_bytes()) == names.iter().any(allows)
            })
        }
    }

    #[test]
    fn no_spelling_that_the_catalog_takes_for_a_name_passes_its_denial() {
        for (denied, asked) in
            [("web", "WEB"), ("Web", "web-1"), ("k", "\u{212a}"), ("ΟΔΟΣ", "οδοσ1"), ("οδος", "ΟΔΟΣ")]
        {
            let all = Rule::prefix(Resource::Service, "", Level::Write);
            let rights = Rights::new([all, Rule::prefix(Resource::Service, denied, Level::Deny)]);
            assert!(!rights.allows(Level::Read, Resource::Service, asked.as_bytes()), "{asked}");
            assert!(rights.allows(Level::Write, Resource::Service, b"db"));
        }
    }
}
