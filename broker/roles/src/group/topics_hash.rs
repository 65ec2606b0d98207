//! The hash of a group's topics. It is stored, so it must not depend on the build, as the standard library's does.

use model::TopicId;

/// FNV-1a over the id and the partition count of each topic.
pub(super) fn of(topics: impl Iterator<Item = (TopicId, usize)>) -> u64 {
    let bytes =
        topics.flat_map(|(id, partitions)| id.0.to_be_bytes().into_iter().chain((partitions as u64).to_be_bytes()));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_hash_keeps_its_value() {
        assert_eq!(of([(TopicId(7), 3)].into_iter()), 0x79e9_ed47_efff_6d99);
    }
}
