//! Records and draws the health of each service, as members saw it in their own catalogs.

use std::fmt::Write as _;

use tidings_core::registry::catalog::Catalog;

use super::markup::{Svg, clip};
use super::recorder::Recording;
use super::strip_chart::{LEFT, WIDTH, draw_axis, draw_violation, runs};
use crate::net::HostId;
use crate::rider::Rider;
use crate::timeline::{InstanceCounts, ServiceViews};
use crate::world::World;

const OBSERVERS_MAX: usize = 24;
const SERVICES_MAX: usize = 12;
const ROW: f64 = 18.0;
/// Room for a service's name.
const HEAD: f64 = 26.0;

#[derive(Debug, Default)]
pub(super) struct Services {
    catalogs: Vec<(HostId, Catalog)>,
    steps: usize,
    pub(super) views: ServiceViews,
}

impl Services {
    pub(super) fn new<R: Rider>(world: &World<R>) -> Self {
        let (mut hosts, net) = (world.registrars(), world.net());
        hosts.sort_by_key(|host| net.zone(*host));
        let mut services = Services::default();
        for &host in hosts.iter().step_by(hosts.len().div_ceil(OBSERVERS_MAX).max(1)) {
            let zone =
                if net.zone_of.is_empty() { String::new() } else { format!(", zone {}", net.zone(host)) };
            services.views.observers.push(format!("{}{zone}", world.host(host).name()));
            services.catalogs.push((host, Catalog::new(1)));
        }
        services
    }

    /// Ends a step of the recording.
    pub(super) fn end<R: Rider>(&mut self, world: &World<R>) {
        let ServiceViews { observers, services, has_more_services } = &mut self.views;
        for (host, catalog) in &mut self.catalogs {
            let Some(node) = world.host(*host).node() else { continue };
            if catalog.update(node.members(), node.registry().records()).is_empty() || *has_more_services {
                continue;
            }
            for name in catalog.services().into_keys() {
                if services.len() < SERVICES_MAX {
                    services
                        .entry(name.to_string())
                        .or_insert_with(|| vec![vec![Some([0; 3]); observers.len()]; self.steps]);
                }
                *has_more_services |= !services.contains_key(&**name);
            }
        }
        for (name, steps) in services {
            steps.push(Vec::from_iter(self.catalogs.iter().map(|(host, catalog)| {
                let mut counts = world.host(*host).node().map(|_| [0; 3])?;
                catalog.service(name).for_each(|instance| counts[instance.health() as usize] += 1);
                Some(counts)
            })));
        }
        self.steps += 1;
    }

    /// Merges adjacent pairs of steps, keeping the one with fewer passing instances.
    pub(super) fn halve(&mut self) {
        let worse = |pair: &[Vec<InstanceCounts>]| {
            Vec::from_iter(pair[0].iter().zip(&pair[pair.len() - 1]).map(|(a, b)| *a.min(b)))
        };
        self.views.services.values_mut().for_each(|steps| *steps = steps.chunks(2).map(worse).collect());
        self.steps = self.steps.div_ceil(2);
    }
}

/// Renders the chart as an HTML figure. `violation` is the time of the violation, in seconds.
pub(super) fn figure(recording: &Recording, violation: Option<f64>) -> String {
    let ServiceViews { observers, services, has_more_services } = &recording.timeline.services;
    if services.is_empty() {
        return String::new();
    }
    let block = HEAD + observers.len() as f64 * ROW;
    let (mut svg, bottom) = (Svg::default(), services.len() as f64 * block);
    draw_axis(recording, (HEAD, bottom), &mut svg);
    for (number, (name, steps)) in services.iter().enumerate() {
        let top = number as f64 * block + HEAD;
        let most = steps.iter().flatten().flatten().map(|counts| counts.iter().sum()).fold(1, u32::max);
        svg.text("step client", (LEFT, top - 7.0), &clip(name, 100));
        for (row, observer) in observers.iter().enumerate() {
            let y = top + row as f64 * ROW;
            svg.text("tick end", (LEFT - 7.0, y + 12.0), observer);
            for (from, to, counts) in runs(recording, steps.iter().map(|step| step[row])) {
                draw_cell([from, y, to - from], counts, most, &mut svg);
            }
        }
    }
    draw_violation(recording, violation, (HEAD, bottom), &mut svg);
    let mut about = String::from(
        "Each row shows the instances in one member’s catalog, stacked by health. The numbers count the healthy instances, which a lookup returns.",
    );
    // Writing to a string cannot fail.
    if observers.len() < recording.members {
        let _ = write!(about, " {} of {} members are shown.", observers.len(), recording.members);
    }
    if *has_more_services {
        let _ = write!(about, " Only the first {SERVICES_MAX} services are shown.");
    }
    format!(
        "<figure class=\"card wide\"><figcaption><h2>Services as members saw them</h2><p>{about}</p></figcaption>\n\
         <svg viewBox=\"0 0 {WIDTH} {:.0}\" role=\"img\" aria-labelledby=\"services-t services-d\">\
         <title id=\"services-t\">Services as members saw them</title><desc id=\"services-d\">{about}</desc>\n{}</svg>\n\
         <ul class=\"legend\"><li><i class=\"box alive\"></i>passing</li><li><i class=\"box suspect k2\"></i>warning</li>\
         <li><i class=\"box failed k2\"></i>critical</li><li><i class=\"box down\"></i>the member itself is down</li></ul></figure>\n",
        bottom + 26.0,
        svg.0
    )
}

/// `most` is the number of instances that fills the row.
fn draw_cell([x, y, width]: [f64; 3], counts: InstanceCounts, most: u32, svg: &mut Svg) {
    let Some(counts @ [passing, warning, critical]) = counts else {
        return svg.rect("cell down", [x, y + ROW / 2.0 - 2.0, width, 2.0], "");
    };
    svg.group(&format!("{passing} passing, {warning} warning, {critical} critical"), |svg| {
        let mut top = y + ROW - 2.0;
        for (count, class) in
            counts.into_iter().zip(["cell alive", "cell suspect k2", "cell failed k2"]).filter(|it| it.0 > 0)
        {
            let height = (ROW - 2.0) * f64::from(count) / f64::from(most);
            top -= height;
            svg.rect(class, [x, top, width, height], "");
        }
        if width > 60.0 && counts != [0; 3] {
            let label = format!("{} of {}", passing + warning, passing + warning + critical);
            svg.text("faultname mid", (x + width / 2.0, y + 12.5), &label);
        }
    });
}
