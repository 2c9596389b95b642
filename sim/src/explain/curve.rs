//! Chooses the fork points of a curve, and finds its largest jump. This file runs nothing itself.
//!
//! The search always halves the interval with the largest rise, until that interval is one event.
//! All points use the same seeds for their futures, so neighbours differ little by chance. A search
//! for a maximum still favours lucky samples. So new futures measure the jump again.

use std::ops::{Range, RangeInclusive};
use timeline::CurvePoint;

/// The budget is divided among this many samples.
const SAMPLES: usize = 36;
/// The samples that measure a jump again, on each side.
const CONFIRMING: usize = 2;
/// The first points divide the run into this many equal parts.
const PARTS: u64 = 4;

pub struct MeasuredCurve {
    pub points: Vec<CurvePoint>,
    /// The futures before and after the event with the largest rise.
    pub jump: Option<[CurvePoint; 2]>,
}

/// Measures a curve with at most `budget` futures. `sample` runs the futures of an event that have
/// the given numbers.
pub fn measure<E>(
    events: RangeInclusive<u64>,
    budget: usize,
    sample: &mut impl FnMut(u64, Range<usize>) -> Result<CurvePoint, E>,
) -> Result<MeasuredCurve, E> {
    let each = budget / SAMPLES;
    let (first, last) = events.into_inner();
    let mut grid = Vec::from_iter((0..=PARTS).map(|part| first + (last - first) * part / PARTS));
    grid.dedup();
    let mut points = grid.iter().map(|at| sample(*at, 0..each)).collect::<Result<Vec<_>, E>>()?;
    while points.len() < SAMPLES - 2 * CONFIRMING {
        let Some(at) = steepest(&points, |width| width > 1) else { break };
        let middle = sample(points[at].event.midpoint(points[at + 1].event), 0..each)?;
        points.insert(at + 1, middle);
    }
    let Some(step) = steepest(&points, |width| width == 1).map(|at| &points[at..]) else {
        return Ok(MeasuredCurve { points, jump: None });
    };
    let new = each..each * (1 + CONFIRMING);
    let jump = [sample(step[0].event, new.clone())?, sample(step[1].event, new)?];
    Ok(MeasuredCurve { points, jump: Some(jump).filter(is_significant) })
}

/// The first point of the interval with the largest lasting rise, among those whose number of
/// events `fits`. A rise that the curve loses again was a danger that the run escaped.
fn steepest(points: &[CurvePoint], fits: impl Fn(u64) -> bool) -> Option<usize> {
    let floor = |from: usize| points[from..].iter().map(|point| point.failing).min().unwrap_or(0);
    let intervals =
        (0..points.len() - 1).filter(|at| fits(points[at + 1].event - points[*at].event));
    let (rise, at) = intervals.map(|at| (floor(at + 1) - floor(at), at)).max()?;
    (rise > 0).then_some(at)
}

/// Whether the rise exceeds two standard errors: the z-test for two proportions.
fn is_significant([before, after]: &[CurvePoint; 2]) -> bool {
    let (count, failing) = (before.futures, before.failing + after.failing);
    let rise = after.failing.saturating_sub(before.failing);
    rise * rise * count > 2 * failing * (2 * count - failing)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Measures a run of 20,000 events. `fails` takes the event and the number of a future.
    fn jump_of(fails: impl Fn(u64, usize) -> bool) -> Option<u64> {
        let mut spent = 0;
        let mut sample = |event, numbers: Range<usize>| {
            let futures = numbers.len();
            spent += futures;
            let failing = numbers.filter(|number| fails(event, *number)).count();
            Ok::<_, ()>(CurvePoint { event, futures, failing, other: 0 })
        };
        let curve = measure(0..=20_000, 600, &mut sample).unwrap();
        assert!(spent <= 600, "{spent}");
        curve.jump.map(|[_, after]| after.event)
    }

    #[test]
    fn the_larger_of_two_jumps_is_found() {
        for (small, large) in [(100, 4_711), (19_999, 1), (4_712, 4_711), (7, 20_000)] {
            let fails = |event, number| event >= if number % 4 == 0 { small } else { large };
            assert_eq!(jump_of(fails), Some(large));
        }
    }

    #[test]
    fn the_smallest_budget_finds_a_jump_from_no_failure_to_all() {
        let mut sample = |event, numbers: Range<usize>| {
            let (futures, failing) = (numbers.len(), numbers.filter(|_| event >= 4_711).count());
            Ok::<_, ()>(CurvePoint { event, futures, failing, other: 0 })
        };
        let mut jump = |forks: usize| measure(0..=20_000, forks * 2 / 5, &mut sample).unwrap().jump;
        assert_eq!(jump(180).map(|[_, after]| after.event), Some(4_711));
        assert!(jump(179).is_none());
    }

    #[test]
    fn a_danger_that_passes_is_not_the_jump() {
        let fails = |event, number: usize| {
            (4_000..6_000).contains(&event) || event >= 12_345 && !number.is_multiple_of(4)
        };
        assert_eq!(jump_of(fails), Some(12_345));
    }

    #[test]
    fn a_flat_or_gradual_curve_has_no_jump() {
        assert_eq!(jump_of(|_, _| true), None);
        assert_eq!(jump_of(|event, number| event > (number as u64 % 16) * 1_000), None);
    }

    #[test]
    fn a_jump_that_new_futures_do_not_show_is_dropped() {
        assert_eq!(jump_of(|event, number| number < 16 && event >= 50), None);
    }
}
