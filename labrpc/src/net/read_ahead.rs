//! Recognizes scans among the reads of a file, so that the kernel can read ahead for them alone.
//!
//! The kernel's own read-ahead also triggers on the random reads of a B-tree, and displaces useful
//! pages from its cache. And a scan of a B-tree is only roughly sequential: it visits adjacent
//! pages in any order, and jumps to pages that were rewritten.

use std::ops::Range;

/// The file is divided into regions of this many bytes.
const REGION: u64 = 256 << 10;
/// Shorter reads are ignored: they fetch metadata, such as checksums.
const PAGE: usize = 4 << 10;
/// The number of reads in one region that count as a scan.
const READS_OF_A_SCAN: u32 = 4;
/// The number of regions that are remembered. Random reads soon displace each other.
const SLOTS: usize = 8;

/// The regions that were read last, with the number of reads in each.
#[derive(Default)]
pub(super) struct ReadAhead([(u64, u32); SLOTS]);

impl ReadAhead {
    /// Notes a read. Returns the bytes that will probably be read next, if this read shows that a
    /// scan has reached its region. A read elsewhere can displace the region, and repeat the hint.
    pub fn after_read(&mut self, offset: u64, len: usize) -> Option<Range<u64>> {
        if len < PAGE {
            return None;
        }
        let region = offset / REGION;
        let (known, reads) = &mut self.0[region as usize % SLOTS];
        *reads = if *known == region { reads.saturating_add(1) } else { 1 };
        *known = region;
        (*reads == READS_OF_A_SCAN).then(|| region * REGION..(region + 2) * REGION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rng;

    fn hints(pages: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
        let mut ahead = ReadAhead::default();
        pages.filter_map(|page| ahead.after_read(page * PAGE as u64, PAGE)).collect()
    }

    #[test]
    fn a_scan_is_read_ahead_even_if_it_swaps_pages_and_jumps() {
        let scan = (64..192).map(|page| if page % 9 == 0 { page * 577 } else { page ^ 1 });
        let mut hints = hints(scan);
        hints.dedup();
        assert_eq!(hints, [REGION..3 * REGION, 2 * REGION..4 * REGION]);
    }

    #[test]
    fn random_reads_are_not_read_ahead() {
        let mut rng = Rng::new(1, "pages");
        assert_eq!(hints((0..10_000).map(|_| rng.below(250_000))), []);
    }
}
