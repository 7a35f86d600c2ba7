//! The table of results, with one column for each server that was measured.

use std::time::Duration;

use tidings_benches::results::record;

/// One measurement.
pub(crate) struct Row {
    pub(crate) what: &'static str,
    pub(crate) measured: f64,
    pub(crate) unit: &'static str,
    /// The server's CPU time per response, if that applies.
    pub(crate) each: Option<Duration>,
}

impl Row {
    fn cells(&self) -> String {
        let digits = usize::from(self.measured < 100.0);
        let measured = format!("{:.digits$} {}", self.measured, self.unit);
        let each = self.each.map(|each| format!("{:.1} us", each.as_secs_f64() * 1e6)).unwrap_or_default();
        format!(" {measured:>13} {each:>12}")
    }
}

/// Prints the results side by side. All servers have the same rows, in the same order.
pub(crate) fn print(servers: &[(&str, Vec<Row>)]) {
    let heading: String = servers.iter().map(|(name, _)| format!(" {name:>13} {:>12}", "CPU each")).collect();
    println!("{:<48}{heading}", "");
    for (line, row) in servers[0].1.iter().enumerate() {
        let cells: String = servers.iter().map(|(_, rows)| rows[line].cells()).collect();
        println!("{:<48}{cells}", row.what);
        for (name, rows) in servers {
            record(name, row.what, rows[line].measured, rows[line].unit);
        }
    }
}
