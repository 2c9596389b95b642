//! Keeps a few items in order, with little code.
//!
//! `BTreeMap` and the stable sort of std are large, and are compiled again for each type. `collect`
//! into a `BTreeMap` or a `BTreeSet` calls that sort too.

pub mod map;

/// Like `collect`, but inserts the items one by one.
pub fn inserted<T, C: Default + Extend<T>>(items: impl IntoIterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

/// A stable sort by binary insertion. The number of moves is quadratic, unless the items are nearly
/// sorted.
pub fn sort_few<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for next in 1..items.len() {
        let own = key(&items[next]);
        let place = items[..next].partition_point(|item| key(item) <= own);
        items[place..=next].rotate_right(1);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn items_with_equal_keys_keep_their_order() {
        let mut items = [31, 12, 30, 11, 20, 13];
        super::sort_few(&mut items, |item| item / 10);
        assert_eq!(items, [12, 11, 13, 20, 31, 30]);
    }
}
