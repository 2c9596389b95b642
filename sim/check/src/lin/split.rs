//! Splits observed values into the byte strings that clients wrote.

/// Finds the prefixes of a value that consist of written byte strings. Element `n` of the result
/// tells whether the first `n` bytes are such a prefix.
///
/// `lengths` contains the lengths of the written byte strings, in increasing order. `is_written`
/// tells whether clients could have written the bytes between two positions of the value there. The
/// function calls `is_written` for each part that follows such a prefix and has one of these
/// lengths, in the order of the starts. Each call reduces `lookups` by one. If `lookups` is too low
/// for all calls, the result is `None`.
pub fn written_prefixes(
    value: &[u8],
    lengths: &[usize],
    lookups: &mut usize,
    mut is_written: impl FnMut(usize, usize) -> bool,
) -> Option<Vec<bool>> {
    let mut reached = vec![false; value.len() + 1];
    reached[0] = true;
    for from in 0..value.len() {
        if !reached[from] {
            continue;
        }
        for len in lengths.iter().take_while(|len| from + **len <= value.len()) {
            *lookups = lookups.checked_sub(1)?;
            let to = from + len;
            reached[to] |= is_written(from, to);
        }
    }
    Some(reached)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_found_if_written_parts_lead_to_it() {
        let value = b"abcab";
        let prefixes = |mut lookups| {
            written_prefixes(value, &[2, 3], &mut lookups, |from, to| {
                [&b"ab"[..], b"bca", b"cab"].contains(&&value[from..to])
            })
        };
        assert_eq!(prefixes(4), Some(vec![true, false, true, false, false, true]));
        assert_eq!(prefixes(3), None);
    }
}
