//! Partition choice: by key hash, as in Kafka's Java client, or sticky for records without a key.

/// Chooses the partition of each record.
#[derive(Clone, Debug)]
pub struct Partitioner {
    partitions: u32,
    /// The partition of records without a key, until [`Partitioner::advance`].
    current: u32,
}

impl Partitioner {
    /// A partitioner for a topic with at least one partition.
    pub fn new(partitions: usize) -> Partitioner {
        let partitions = u32::try_from(partitions).expect("a topic has fewer than 2^32 partitions");
        assert!(partitions > 0, "a topic has at least one partition");
        Partitioner { partitions, current: 0 }
    }

    /// The partition of a record. A key maps to the same partition as in Kafka's Java client.
    pub fn partition(&self, key: Option<&[u8]>) -> u32 {
        match key {
            Some(key) => (murmur2(key) & 0x7fff_ffff) % self.partitions,
            None => self.current,
        }
    }

    /// Moves records without a key to the next partition. Calling this after each batch keeps
    /// batches full and partitions even (KIP-480).
    pub fn advance(&mut self) {
        self.current = (self.current + 1) % self.partitions;
    }
}

/// MurmurHash2 with Kafka's seed.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    let mut hash = SEED ^ data.len() as u32;
    let (words, rest) = data.as_chunks();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> 24;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        for (i, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * i);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values from Kafka's UtilsTest.
    #[test]
    fn keys_hash_as_in_kafkas_java_client() {
        let cases: [(&str, i32); 6] = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ];
        for (key, hash) in cases {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
    }

    #[test]
    fn records_without_a_key_stay_until_the_advance() {
        let mut partitioner = Partitioner::new(2);
        assert_eq!([partitioner.partition(None), partitioner.partition(None)], [0, 0]);
        partitioner.advance();
        assert_eq!(partitioner.partition(None), 1);
        partitioner.advance();
        assert_eq!(partitioner.partition(None), 0);
    }
}
