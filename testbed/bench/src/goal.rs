//! Goals, and whether a measurement meets them.

use std::fmt;

use serde::Serialize;

/// The median and the extremes of a value over several rounds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Spread {
    pub(crate) median: f64,
    pub(crate) lowest: f64,
    pub(crate) highest: f64,
}

impl Spread {
    /// All three are NaN if there are no values.
    pub(crate) fn of(values: impl IntoIterator<Item = f64>) -> Spread {
        let mut values = Vec::from_iter(values);
        values.sort_by(f64::total_cmp);
        let at = |i: usize| values.get(i).copied().unwrap_or(f64::NAN);
        let last = values.len().saturating_sub(1);
        let median = f64::midpoint(at(last / 2), at(last.div_ceil(2)));
        Spread { median, lowest: at(0), highest: at(last) }
    }
}

impl From<f64> for Spread {
    fn from(value: f64) -> Spread {
        Spread::of([value])
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Spread { median, lowest, highest } = self;
        let range = (lowest < highest).then(|| format!(" ({lowest:.2} to {highest:.2})"));
        f.pad(&format!("{median:.2}{}", range.unwrap_or_default()))
    }
}

/// The bound that a goal sets.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Limit {
    AtMost(f64),
    AtLeast(f64),
}

/// A goal with its verdict.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Goal {
    name: String,
    measured: Spread,
    limit: Limit,
    met: bool,
}

impl Goal {
    /// The median decides.
    pub(crate) fn new(name: &str, measured: impl Into<Spread>, limit: Limit) -> Goal {
        let measured: Spread = measured.into();
        let met = match limit {
            Limit::AtMost(most) => measured.median <= most,
            Limit::AtLeast(least) => measured.median >= least,
        };
        Goal { name: name.to_owned(), measured, limit, met }
    }
}

/// A line for each goal, after an empty one.
pub(crate) fn verdicts(goals: &[Goal]) -> String {
    let line = |Goal { name, measured, limit, met }: &Goal| {
        let limit = match limit {
            Limit::AtMost(most) => format!("at most {most}"),
            Limit::AtLeast(least) => format!("at least {least}"),
        };
        format!(
            "{:<7}{name}: {measured}; the goal is {limit}\n",
            if *met { "met" } else { "MISSED" }
        )
    };
    format!("\n{}", String::from_iter(goals.iter().map(line)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_decides_and_a_missing_value_meets_no_goal() {
        let goals = [
            Goal::new("a", Spread::of([9.0, 1.0, 2.0]), Limit::AtMost(2.0)),
            Goal::new("b", Spread::of([9.0, 1.0, 2.0, 3.0]), Limit::AtLeast(3.0)),
            Goal::new("c", Spread::of([]), Limit::AtMost(1.0)),
        ];
        assert_eq!(
            verdicts(&goals),
            "\nmet    a: 2.00 (1.00 to 9.00); the goal is at most 2\n\
             MISSED b: 2.50 (1.00 to 9.00); the goal is at least 3\n\
             MISSED c: NaN; the goal is at most 1\n"
        );
    }
}
