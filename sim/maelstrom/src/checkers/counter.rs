//! The checker of `g-counter` and `pn-counter`. As in Maelstrom, only the final reads count.

#[derive(Default)]
pub struct PossibleSums {
    acknowledged: i64,
    /// As in Maelstrom, an addition may take effect after any error.
    uncertain: Vec<i64>,
}

impl PossibleSums {
    pub fn add(&mut self, delta: i64, is_acknowledged: bool) {
        match is_acknowledged {
            true => self.acknowledged += delta,
            false => self.uncertain.push(delta),
        }
    }

    pub fn final_read(&self, server: &str, value: i64) -> Result<(), String> {
        let mut ranges = vec![[self.acknowledged; 2]];
        for delta in &self.uncertain {
            ranges.extend(ranges.clone().into_iter().map(|ends| ends.map(|end| end + delta)));
            ranges.sort_unstable();
            ranges.dedup_by(|next, kept| {
                let touches = next[0] <= kept[1] + 1;
                if touches {
                    kept[1] = kept[1].max(next[1]);
                }
                touches
            });
        }
        if ranges.iter().any(|[first, last]| (first..=last).contains(&&value)) {
            return Ok(());
        }
        let others = match self.uncertain.len() {
            0 => String::new(),
            count => format!("\n  no choice of the {count} other additions makes up for that"),
        };
        Err(format!(
            "the final read at {server} returned {value}, but the acknowledged additions sum to \
             {}{others}",
            self.acknowledged
        ))
    }
}
