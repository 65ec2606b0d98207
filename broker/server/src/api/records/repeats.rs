//! Merges the entries of a request that name the same topic or partition. As in Kafka, the response has one for each.

/// Returns each topic that has partitions once, and each of its partitions once, in sorted order. `merge` gets the
/// entry that is kept and each later one for the same partition; with `std::mem::swap` the last one counts.
pub(in crate::api) fn merge_repeats<K: Ord, P>(
    topics: impl Iterator<Item = (K, Vec<P>)>,
    index: impl Fn(&P) -> i32,
    merge: impl Fn(&mut P, &mut P),
) -> Vec<(K, Vec<P>)> {
    let mut topics: Vec<(K, Vec<P>)> = topics.filter(|(_, partitions)| !partitions.is_empty()).collect();
    topics.sort_by(|left, right| left.0.cmp(&right.0));
    topics.dedup_by(|later, kept| {
        let is_repeat = later.0 == kept.0;
        if is_repeat {
            kept.1.append(&mut later.1);
        }
        is_repeat
    });
    for (_, partitions) in &mut topics {
        partitions.sort_by_key(&index);
        partitions.dedup_by(|later, kept| {
            let is_repeat = index(later) == index(kept);
            if is_repeat {
                merge(kept, later);
            }
            is_repeat
        });
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_entry_of_a_partition_counts_across_entries_of_its_topic() {
        let topics = [("b", vec![(1, 'x'), (0, 'y'), (1, 'z')]), ("a", vec![]), ("b", vec![(0, 'w')])];
        let merged = merge_repeats(topics.into_iter(), |partition| partition.0, std::mem::swap);
        assert_eq!(merged, [("b", vec![(0, 'w'), (1, 'z')])]);
    }
}
