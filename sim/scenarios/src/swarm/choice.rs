//! Chooses the features of a run from its seed.

use super::features;
use crate::feature::{Aspect, Feature, Lab};
use sim_model::kit::builder::PlanBuilder;

/// 2^64 divided by the golden ratio. Its multiples spread evenly, so that each focus gets its share
/// even of a short campaign.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// Which runs of a swarm a scenario takes.
#[derive(Clone, Copy)]
pub(super) enum Selection {
    All,
    /// The runs with this feature. If it can be a focus, it is.
    With(&'static Feature),
    /// Likewise, but only workloads accompany the feature.
    Only(&'static Feature),
}

pub(super) struct Choice {
    pub focus: Option<&'static Feature>,
    /// In the order of their installation, and including the focus.
    pub features: Vec<&'static Feature>,
}

pub(super) fn choose(lab: Lab, selection: Selection, builder: &PlanBuilder) -> Choice {
    let (required, is_alone) = match selection {
        Selection::All => (None, false),
        Selection::With(feature) => (Some(feature), false),
        Selection::Only(feature) => (Some(feature), true),
    };
    let mut candidates = Vec::from_iter(features().filter(|it| it.fits(lab, builder)));
    candidates.retain(|it| !is_alone || it.changes == [Aspect::Cluster]);
    let focus = match required {
        Some(feature) if feature.weight > 0 => Some(feature),
        _ => {
            let allows = |focus: &&Feature| required.is_none_or(|it| it.goes_with_focus(focus));
            focus_of_seed(lab, candidates.iter().copied().filter(allows), builder.seed)
        }
    };
    let mut chosen = Vec::from_iter(focus.into_iter().chain(required));
    let mut rng = builder.separate_rng("features");
    // If two features exclude each other, either may win.
    rng.shuffle(&mut candidates);
    for feature in candidates {
        if rng.below(100) < feature.percent
            && focus.is_none_or(|focus| feature.goes_with_focus(focus))
            && chosen.iter().all(|other| feature.goes_with(other))
        {
            chosen.push(feature);
        }
    }
    let is_chosen = |it: &&Feature| chosen.iter().any(|other| other.name == it.name);
    Choice { focus, features: features().filter(is_chosen).collect() }
}

fn focus_of_seed(
    lab: Lab,
    features: impl Iterator<Item = &'static Feature>,
    seed: u64,
) -> Option<&'static Feature> {
    // Most focuses aim at one group, and the other labs test that in less time.
    let without_focus = if lab == Lab::Shards { 55 } else { 20 };
    let mut shares = vec![None; without_focus];
    features.for_each(|it| shares.extend((0..it.weight).map(|_| Some(it))));
    shares[((u128::from(seed.wrapping_mul(GOLDEN)) * shares.len() as u128) >> 64) as usize]
}
