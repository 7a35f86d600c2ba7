//! What a set of rules allows (`adapters/agent/docs/access.md#rules`).

use std::borrow::Cow;

use super::rules::{Level, Resource, Rule};

/// Rules, arranged so that an authorization is two binary searches.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Rights([Table; Resource::ALL.len()]);

/// The rules of one resource. Both lists are sorted, and have each name once.
#[derive(Debug, Default, PartialEq, Eq)]
struct Table {
    exact: Vec<Rule>,
    prefixes: Vec<Rule>,
    /// For each prefix, the index of the longest other one that it begins with.
    parents: Vec<Option<usize>>,
    /// For reading and for writing: whether all names are allowed, and whether any is.
    all: [bool; 2],
    any: [bool; 2],
}

/// One rule for each name, sorted. Equal results allow the same.
pub(super) fn merge(rules: impl IntoIterator<Item = Rule>) -> Vec<Rule> {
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
        for rule in merge(rules) {
            rights.0[rule.resource as usize].push(rule);
        }
        for table in &mut rights.0 {
            table.all = [Level::Read, Level::Write].map(|level| table.allows_all(level, b""));
            table.any = [Level::Read, Level::Write].map(|level| table.allows_any(level, b""));
        }
        rights
    }

    /// All rules that count.
    pub fn rules(&self) -> Vec<Rule> {
        self.0.iter().flat_map(|table| table.prefixes.iter().chain(&table.exact)).cloned().collect()
    }

    /// The rule that decides about a name: the exact one, or else the longest prefix.
    pub fn rule(&self, resource: Resource, name: &[u8]) -> Option<&Rule> {
        let (table, name) = (&self.0[resource as usize], &*fold(resource, name));
        match table.exact.binary_search_by(|rule| rule.name.as_bytes().cmp(name)) {
            Ok(index) => Some(&table.exact[index]),
            Err(_) => table.longest_prefix(name).map(|index| &table.prefixes[index]),
        }
    }

    pub fn allows(&self, level: Level, resource: Resource, name: &[u8]) -> bool {
        self.rule(resource, name).is_some_and(|rule| rule.level.grants(level))
    }

    /// Whether every name that begins with `prefix` is allowed.
    pub fn allows_all(&self, level: Level, resource: Resource, prefix: &[u8]) -> bool {
        let table = &self.0[resource as usize];
        match prefix {
            [] => table.all.get(level as usize) == Some(&true),
            _ => table.allows_all(level, &fold(resource, prefix)),
        }
    }

    /// Whether some name that begins with `prefix` is allowed.
    pub(crate) fn allows_any(&self, level: Level, resource: Resource, prefix: &[u8]) -> bool {
        let table = &self.0[resource as usize];
        match prefix {
            [] => table.any.get(level as usize) == Some(&true),
            _ => table.allows_any(level, &fold(resource, prefix)),
        }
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

    /// The levels that names with this prefix can have.
    fn levels_below(&self, prefix: &[u8]) -> impl Iterator<Item = Level> {
        let inherited = self.longest_prefix(prefix).map_or(Level::Deny, |index| self.prefixes[index].level);
        let below = [&self.exact, &self.prefixes].into_iter().flat_map(move |rules| {
            let first = rules.partition_point(|rule| rule.name.as_bytes() < prefix);
            rules[first..].iter().take_while(move |rule| rule.name.as_bytes().starts_with(prefix))
        });
        std::iter::once(inherited).chain(below.map(|rule| rule.level))
    }

    fn allows_all(&self, needed: Level, prefix: &[u8]) -> bool {
        self.levels_below(prefix).all(|level| level.grants(needed))
    }

    fn allows_any(&self, needed: Level, prefix: &[u8]) -> bool {
        self.levels_below(prefix).any(|level| level.grants(needed))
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
