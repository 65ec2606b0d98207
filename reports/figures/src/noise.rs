//! Which differences are noise. With a handful of rounds nobody knows how values are distributed, so only their order
//! counts: the exact rank-sum test of Mann and Whitney.
//!
//! Its limits: three rounds each can at best say "one chance in ten", fewer say nothing. It takes rounds as
//! independent, and so knows nothing of a machine that was slower throughout one of two runs: rounds in turns do.

use std::cmp::Ordering;

/// How often two equal systems may be called different.
const CHANCE_MAX: f64 = 0.05;
/// The same where so few rounds cannot do better, however far they are apart.
const CHANCE_MAX_OF_FEW: f64 = 0.1;

/// What the rounds of two systems say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The first has less.
    Less,
    /// The first has more.
    More,
    /// No difference beyond noise.
    Noise,
    /// So few rounds could not tell a difference from noise.
    TooFewRounds,
}

/// The middle value; 0 of none.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    match (sorted.get(sorted.len() / 2), sorted.len() % 2) {
        (None, _) => 0.0,
        (Some(middle), 1) => *middle,
        (Some(above), _) => f64::midpoint(sorted[sorted.len() / 2 - 1], *above),
    }
}

/// Whether the rounds of two systems differ by more than noise.
pub fn difference(one: &[f64], other: &[f64]) -> Difference {
    let Some(allowed) = chance_allowed(one.len(), other.len()) else { return Difference::TooFewRounds };
    let (rank_sum, expected, chance) = rank_sum_test(one, other);
    match rank_sum.cmp(&expected) {
        Ordering::Less if chance <= allowed => Difference::Less,
        Ordering::Greater if chance <= allowed => Difference::More,
        Ordering::Less | Ordering::Equal | Ordering::Greater => Difference::Noise,
    }
}

/// The range of ratios of `one` to `other` that the test would not reject (Hodges and Lehmann), and its confidence.
/// None with too few rounds, or if a value is not positive.
pub(crate) fn ratio_interval(one: &[f64], other: &[f64]) -> Option<(f64, f64, f64)> {
    let allowed = chance_allowed(one.len(), other.len())?;
    let mut ratios: Vec<f64> = one.iter().flat_map(|own| other.iter().map(move |theirs| own / theirs)).collect();
    ratios.sort_by(f64::total_cmp);
    // ways[taken][u]: the orders of `taken` rounds among those of `other` in which u pairs are the other way round.
    let mut ways = vec![vec![0.0_f64; ratios.len() + 1]; one.len() + 1];
    ways[0][0] = 1.0;
    for passed in 0..=other.len() {
        for taken in 1..=one.len() {
            for u in passed..=ratios.len() {
                ways[taken][u] += ways[taken - 1][u - passed];
            }
        }
    }
    let (ways, mut tail) = (&ways[one.len()], 0.0);
    let all: f64 = ways.iter().sum();
    let rejected = ways.iter().take_while(|count| {
        tail += **count;
        2.0 * tail / all <= allowed + 1e-9
    });
    let outside = rejected.count().checked_sub(1)?;
    let is_positive = one.iter().chain(other).all(|value| 0.0 < *value);
    is_positive.then(|| (ratios[outside], ratios[ratios.len() - 1 - outside], 1.0 - allowed))
}

/// The allowed false positive rate for these round counts. None if even fully separated rounds would prove nothing.
pub(crate) fn chance_allowed(one: usize, other: usize) -> Option<f64> {
    // Of all ways to deal the ranks, two are as far apart as can be.
    let ways = (1..=one).fold(1.0, |ways, taken| ways * (other + taken) as f64 / taken as f64);
    let least = 2.0 / ways;
    // A tenth of three against three, whatever the rounding.
    [CHANCE_MAX, CHANCE_MAX_OF_FEW].into_iter().find(|allowed| least <= allowed + 1e-9)
}

/// Twice the rank sum of `one`, its mean if the systems are equal, and the probability of so large a deviation.
fn rank_sum_test(one: &[f64], other: &[f64]) -> (usize, usize, f64) {
    let all: Vec<f64> = [one, other].concat();
    // Equal values share the middle of their ranks; twice that is a whole number.
    let rank = |value: &f64| {
        let below = all.iter().filter(|each| each.total_cmp(value).is_lt()).count();
        let same = all.iter().filter(|each| each.total_cmp(value).is_eq()).count();
        2 * below + same + 1
    };
    let ranks: Vec<usize> = all.iter().map(rank).collect();
    let found: usize = ranks[..one.len()].iter().sum();
    let expected = one.len() * (all.len() + 1);
    // ways[taken][sum]: how many choices of so many ranks have this sum.
    let most: usize = ranks.iter().sum();
    let mut ways = vec![vec![0.0_f64; most + 1]; one.len() + 1];
    ways[0][0] = 1.0;
    for rank in ranks {
        for taken in (1..=one.len()).rev() {
            let (fewer, these) = ways.split_at_mut(taken);
            for sum in rank..=most {
                these[0][sum] += fewer[taken - 1][sum - rank];
            }
        }
    }
    let ways = &ways[one.len()];
    let far = found.abs_diff(expected);
    let as_far: f64 =
        ways.iter().enumerate().filter(|(sum, _)| far <= sum.abs_diff(expected)).map(|(_, ways)| ways).sum();
    (found, expected, as_far / ways.iter().sum::<f64>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_middle_or_between_the_two_middle_values() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(&[4.0, 1.0, 2.0, 10.0]), 3.0);
        assert_eq!(median(&[]), 0.0);
    }

    #[test]
    fn probabilities_match_published_tables() {
        let chance = |one: &[f64], other: &[f64]| rank_sum_test(one, other).2;
        // All apart: 2 of the ways to deal the ranks.
        assert!((chance(&[1.0, 2.0, 3.0], &[4.0, 5.0, 6.0]) - 2.0 / 20.0).abs() < 1e-12);
        assert!((chance(&[1.0, 2.0, 3.0, 4.0, 5.0], &[6.0, 7.0, 8.0, 9.0, 10.0]) - 2.0 / 252.0).abs() < 1e-12);
        // U = 2 of five against five: 0.0317 (Mann and Whitney, 1947: 0.016 on each side).
        assert!((chance(&[1.0, 2.0, 3.0, 4.0, 7.0], &[5.0, 6.0, 8.0, 9.0, 10.0]) - 8.0 / 252.0).abs() < 1e-12);
        // All the same: as far apart as ever.
        assert_eq!(chance(&[1.0, 1.0, 1.0], &[1.0, 1.0, 1.0]), 1.0);
    }

    #[test]
    fn a_difference_needs_enough_rounds_and_enough_separation() {
        assert_eq!(difference(&[9.0, 9.1], &[1.0, 1.1]), Difference::TooFewRounds);
        assert_eq!(difference(&[9.0, 9.1, 9.2], &[1.0, 1.1, 1.2]), Difference::More);
        assert_eq!(difference(&[1.0, 1.1, 1.2], &[9.0, 9.1, 9.2]), Difference::Less);
        assert_eq!(difference(&[1.0, 1.1, 5.2], &[5.0, 5.1, 9.2]), Difference::Noise);
        // One outlier does not hide what the other four say, and does not make a difference either.
        assert_eq!(difference(&[1.0, 1.1, 1.2, 1.3, 2.05], &[2.0, 2.1, 2.2, 2.3, 2.4]), Difference::Less);
        assert_eq!(difference(&[1.0, 1.1, 1.2, 1.3, 90.0], &[1.05, 1.15, 1.25, 1.35, 1.4]), Difference::Noise);
        assert_eq!(difference(&[5.0; 5], &[5.0; 5]), Difference::Noise);
    }

    #[test]
    fn the_interval_of_five_rounds_leaves_out_two_ratios_at_each_end() {
        let one = [10.0, 20.0, 40.0, 80.0, 160.0];
        assert_eq!(ratio_interval(&one, &[1.0, 2.0, 5.0, 10.0, 100.0]), Some((0.4, 80.0, 0.95)));
        assert_eq!(ratio_interval(&one[..3], &[1.0, 2.0, 5.0]), Some((2.0, 40.0, 0.9)));
        assert_eq!(ratio_interval(&one[..2], &[1.0, 2.0]), None);
    }

    #[test]
    fn comparing_the_maximum_number_of_rounds_finishes_in_time() {
        let one: Vec<f64> = (0..crate::ROUNDS_MAX).map(|round| round as f64).collect();
        let other: Vec<f64> = one.iter().map(|value| value + 20.5).collect();
        assert_eq!(difference(&one, &other), Difference::Less);
    }
}
