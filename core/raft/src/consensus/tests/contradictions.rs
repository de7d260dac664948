//! A replica among peers that send anything: what passes [`Replica::check`] never panics it.

use super::world::{id, simple};
use crate::consensus::*;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

impl Replica {
    /// A step of the model, in which a correct protocol never contradicts itself.
    pub(super) fn checked(&mut self, cause: Cause, out: &mut Vec<Effect>) {
        if let (Cause::Received { from, message }, None) = (&cause, self.weakened) {
            assert_eq!(self.check(*from, message), Ok(()));
        }
        self.step(cause, out);
    }
}

struct Draw(ChaCha8Rng);

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    fn near(&mut self, value: u64) -> u64 {
        match self.below(200) {
            0 => u64::MAX,
            1..100 => value,
            _ => (value + self.below(7)).saturating_sub(4),
        }
    }

    fn message(&mut self, replica: &Replica) -> Message {
        let log = replica.log();
        let [from, start, end] = [(); 3].map(|()| self.near(log.end()));
        let floor = self.near(replica.hard().floor);
        let [epoch, written] = [(); 2].map(|()| self.near(replica.epoch().into()) as Epoch);
        let previous = self.near(log.epoch_before(from).unwrap_or(0).into()) as Epoch;
        let span = Span { epoch: written, from, to: from.wrapping_add(self.below(4)) };
        let lost = log.faulty().first().copied().unwrap_or(span);
        let first = self.below(4) == 0;
        let ack = Ack { held: (!first).then_some(start), version: 1, floor };
        let candidacy = Candidacy { log_epoch: written, end, version: 1 };
        let high_watermark = self.near(replica.high_watermark());
        let body = match self.below(20) {
            0 => Body::PreVote(candidacy),
            1 => Body::PreVoted,
            2 => Body::Vote(candidacy),
            3..6 => Body::Voted { floor },
            6 => Body::Appended { verified: end, ack },
            7 => Body::Synced(ack),
            8 => Body::Diverged { epoch: previous, end },
            9 => Body::Ask { span, leads: first },
            10 => Body::Answer { span: lost, holding: Holding::Have { to: end } },
            11 => Body::Answer { span: lost, holding: Holding::Trimmed { start } },
            12 => Body::Answer { span: lost, holding: Holding::DontHave },
            13 => Body::TakeOver,
            _ => Body::Append(Append { start, previous, span, first, high_watermark, floor }),
        };
        Message { epoch, body }
    }
}

#[test]
fn a_checked_message_never_panics_its_receiver() {
    let (mut rejected, mut led, mut committed) = (0, 0, 0);
    for seed in 0..5000 {
        let mut draw = Draw(ChaCha8Rng::seed_from_u64(seed));
        let image = Image::new(simple(1, &[0, 1, 2], &[]));
        let mut replica = Replica::recover(id(0), Timing { election: 2, spread: 0 }, 1, image, 0);
        for _ in 0..200 {
            let cause = match draw.below(16) {
                0 => Cause::Tick { chance: 0 },
                1..5 => Cause::Durable(replica.mark()),
                5 if replica.serves() => Cause::Propose { records: 2 },
                6 => {
                    let log = replica.log();
                    Cause::Unreadable(log.run(draw.below(log.end() + 1).max(log.start())))
                }
                _ => {
                    let (from, message) = (id(draw.below(4) as usize), draw.message(&replica));
                    if replica.check(from, &message).is_err() {
                        rejected += 1;
                        continue;
                    }
                    Cause::Received { from, message }
                }
            };
            let (before, input) = (replica.clone(), cause.clone());
            let step = std::panic::AssertUnwindSafe(|| replica.step(input, &mut Vec::new()));
            assert!(std::panic::catch_unwind(step).is_ok(), "seed {seed}: {cause:?} in {before:?}");
            led += u32::from(replica.speaks());
        }
        committed += u32::from(replica.high_watermark() > 0);
    }
    assert!(rejected > 1000 && led > 1000 && committed > 1000, "{rejected} {led} {committed}");
}
