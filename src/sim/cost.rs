//! `--cost`: the cost ledger of some runs. It has no figure that depends on a clock.

use crate::output::table;
use sordini_sim::cost::{BOUNDS, COUNTS, Costs, Peak, RATIOS};

/// The totals, the costs per unit of work, and how close any run came to each bound.
pub fn show(costs: &Costs) -> String {
    let totals = &costs.totals;
    let sums =
        COUNTS.iter().map(|(count, unit)| vec![unit.to_string(), totals[*count].to_string()]);
    let ratios = RATIOS.iter().map(|(name, cost, work)| {
        let ratio = match totals[*work] {
            0 => "-".to_owned(),
            work => format!("{:.2}", totals[*cost] as f64 / work as f64),
        };
        vec![name.to_string(), ratio]
    });
    let bounds = BOUNDS.iter().zip(&costs.peaks).map(|(bound, peaks)| {
        let closest: Vec<_> = peaks.iter().filter(|peak| peak.spent > 0).map(share).collect();
        let closest = if closest.is_empty() { "-".to_owned() } else { closest.join(", ") };
        vec![bound.name.to_owned(), closest]
    });
    [
        table(&["COUNT", "TOTAL"], &sums.collect::<Vec<_>>()),
        table(&["COST", "RATIO"], &ratios.collect::<Vec<_>>()),
        table(&["BOUND", "CLOSEST RUNS"], &bounds.collect::<Vec<_>>()),
    ]
    .map(|table| table + "\n")
    .concat()
}

fn share(peak: &Peak) -> String {
    let percent = peak.spent.saturating_mul(100).div_ceil(peak.allowed.max(1));
    format!("{percent} % (seed {})", peak.seed)
}
