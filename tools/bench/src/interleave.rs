//! Figures and their limits in turns: each round takes all of them once, so that a slow phase of the machine hits all. What
//! counts is the median over the rounds, of a figure and of its ratio to its limit.

use daos_common::Result;

/// A figure in each round.
#[derive(Clone, Debug)]
pub struct Series(Vec<f64>);

impl Series {
    /// A number that was known before.
    pub fn known(value: f64) -> Series {
        Series(vec![value])
    }

    /// The middle of the rounds.
    pub fn median(&self) -> f64 {
        median(self.0.clone())
    }

    /// Each round's figure divided by so much.
    pub fn over(&self, divisor: f64) -> Series {
        Series(self.0.iter().map(|value| value / divisor).collect())
    }

    /// The middle of the ratios to another figure of the same round.
    pub fn ratio_to(&self, limit: &Series) -> f64 {
        median(self.0.iter().zip(limit.0.iter().cycle()).map(|(value, limit)| value / limit).collect())
    }
}

/// Takes `N` figures in each of `rounds` rounds, after one that doesn't count.
///
/// # Errors
/// Those of `measure`, which gets the number of the round.
pub fn take<const N: usize>(rounds: usize, mut measure: impl FnMut(usize) -> Result<[f64; N]>) -> Result<[Series; N]> {
    measure(0)?;
    let mut figures = [const { Vec::new() }; N];
    for round in 1..=rounds {
        for (figures, figure) in figures.iter_mut().zip(measure(round)?) {
            figures.push(figure);
        }
    }
    Ok(figures.map(Series))
}

/// The middle of some figures.
pub fn median(values: Vec<f64>) -> f64 {
    part(values, 50)
}

/// The figure that so many of a hundred don't exceed.
pub fn part(mut values: Vec<f64>, of_hundred: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() * of_hundred / 100).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the first round doesn't count, and a slow phase that hits a figure and its limit leaves the ratio.
    #[test]
    fn ratios_of_rounds() {
        let slow = [9.0, 1.0, 5.0, 1.0, 7.0, 1.0];
        let taken = take(5, |round| Ok([slow[round] * 3.0, slow[round] * 2.0])).unwrap();
        assert_eq!(taken[0].median(), 3.0);
        assert_eq!(taken[0].ratio_to(&taken[1]), 1.5);
        assert_eq!(taken[0].ratio_to(&Series::known(6.0)), 0.5);
    }
}
