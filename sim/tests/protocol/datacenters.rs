//! Several datacenters: the scripts in `sim/scripts/datacenters` hold, have measured what they are there for, and fail
//! with a deliberate mistake.

use tidings_sim::federation::{FederationScript, Figure, Figures, run};

use crate::support::each_seed;

fn text(name: &str) -> String {
    let path = format!("{}/../scripts/datacenters/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    // `.ci/long` has the full hour.
    let text = std::fs::read_to_string(path).unwrap().replace("time = \"1h\"", "time = \"3m\"");
    text.replace("for = \"20m\"", "for = \"30s\"").replace("at = \"21m\"", "at = \"70s\"")
}

#[track_caller]
fn figures(text: &str, seed: u64) -> Figures {
    let (outcome, figures) = run(&FederationScript::parse(text).unwrap(), seed);
    assert_eq!(outcome.violation, None, "\n{figures}");
    figures
}

/// Runs a script, which must have samples of these figures, and break an invariant with each control.
fn holds(name: &str, measured: &[Figure], controls: &[(&str, &str)]) {
    each_seed(1..2, |seed| {
        let figures = figures(&text(name), seed);
        assert!(measured.iter().all(|figure| figures.max(*figure).is_some()), "{figures}");
    });
    for (control, invariant) in controls {
        let script = FederationScript::parse(&format!("control = '{control}'\n{}", text(name))).unwrap();
        // Every seed must fail. Which symptom of a mistake comes first can depend on the seed.
        let is_caught = (1..=5).any(|seed| {
            let violation = run(&script, seed).0.violation;
            violation.unwrap_or_else(|| panic!("{control} passes with seed {seed}")).invariant == *invariant
        });
        assert!(is_caught, "{invariant} does not catch {control}");
    }
}

#[test]
fn a_flapping_link_disturbs_no_cluster() {
    holds(
        "flapping",
        &[Figure::LocalQuestion, Figure::LaterQuestion],
        &[("shared-link", "D1 home undisturbed")],
    );
}

#[test]
fn questions_get_past_frozen_gateways() {
    let measured = [Figure::FirstWithGatewaysDown, Figure::LaterWithGatewaysDown];
    holds("frozen", &measured, &[("no-hedging", "D2 fail-over")]);
}

#[test]
fn questions_get_past_gateways_that_are_killed_and_return() {
    holds("killed", &[Figure::FirstWithGatewaysDown], &[]);
    holds("restarts", &[Figure::FirstWithGatewaysDown, Figure::KnownAfterReturn], &[]);
}

/// With this seed, a query arrives while a restarted gateway and the survivor do not list each other yet.
#[test]
fn a_restarted_gateway_is_not_mistaken_for_another_cluster() {
    assert!(figures(&text("killed"), 9).max(Figure::FirstWithGatewaysDown).is_some());
}

#[test]
fn questions_and_changes_take_their_round_trips() {
    let measured = [Figure::FirstQuestion, Figure::LaterQuestion, Figure::Change, Figure::CloseChange];
    holds("calm", &measured, &[("no-copies", "D3 speed"), ("polling", "D3 speed")]);
}

#[test]
fn datacenters_find_each_other_after_a_cut() {
    holds("cut", &[Figure::KnownAfterCut], &[("no-reconnect", "D4 heal")]);
}

#[test]
fn only_gateways_with_the_key_cross() {
    let controls = [("no-keys", "D5 closed border"), ("all-dial", "D5 closed border")];
    holds("wrong-key", &[Figure::OtherKey, Figure::FirstQuestion], &controls);
}

#[test]
fn of_two_clusters_with_one_name_at_most_the_larger_answers() {
    holds("one-name", &[Figure::Disputed, Figure::FirstQuestion], &[("names-alone", "D6 one name")]);
}

#[test]
fn clocks_apart_change_no_figure() {
    let apart = text("calm");
    let together = apart.replace("clock = ", "# clock = ");
    assert_ne!(apart, together);
    // Clocks number the runs of registries and draw jitter, so single packets have other delays.
    let both = [apart, together].map(|text| figures(&text, 2));
    for figure in [Figure::LocalQuestion, Figure::FirstQuestion, Figure::LaterQuestion, Figure::Change] {
        let [a, b] = both.each_ref().map(|figures| figures.samples(figure).iter().sum::<f64>());
        assert!((a - b).abs() <= 0.05 * b, "{figure:?}:\n{}\n{}", both[0], both[1]);
    }
}

#[test]
fn a_seed_determines_the_run() {
    let script = FederationScript::parse(&text("lossy").replace("\"2m\"", "\"36s\"")).unwrap();
    let [first, again, other] = [1, 1, 2].map(|seed| run(&script, seed));
    assert_eq!((first.0.violation, first.0.digest, &first.1), (None, again.0.digest, &again.1));
    assert_ne!(first.0.digest, other.0.digest);
}
