use super::*;
use crate::mirror::timing::Timing;
use sordini_log::Now;
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;

/// A committed log that starts at 0.
#[derive(Default)]
pub(in crate::mirror) struct Log {
    pub entry: MirrorTopic,
    pub end: u64,
    pub open: Vec<(i64, u64)>,
    pub room: Room,
    pub timing: Timing,
}

impl Logs for Log {
    fn draft(&self, id: LogId, _: Epoch) -> Option<Draft<'_>> {
        Some(Draft {
            now: Now::default(),
            timing: &self.timing,
            id,
            name: "t",
            entry: &self.entry,
            log_start: 0,
            local_start: 0,
            high_watermark: self.end,
            end: self.end,
            open: self.open.clone(),
            is_compacted: false,
            delete_retention_ms: 1000,
            is_sole_voter: true,
            is_transferring: false,
            room: self.room,
            batch_bytes_max: 1000,
            actions: Actions::new(),
        })
    }

    fn is_full(&self, _: LogId) -> bool {
        self.room == Room::ReadOnly
    }

    fn has_room_for(&self, _: usize) -> bool {
        true
    }
}

pub(in crate::mirror) fn batch(offsets: std::ops::Range<i64>, value: &[u8]) -> Batch {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(offsets.start);
    offsets.for_each(|_| builder.push(0, None, Some(value), &[]));
    builder.build_batch()
}

/// The decisions in words.
pub(in crate::mirror) fn shown(actions: &Actions) -> String {
    let word = |(_, action): &(LogId, Action)| match action {
        Action::Append(batch) => {
            let kind = if batch.records_count() == 0 { "gap" } else { "append" };
            format!("{kind} {}..{}", batch.base_offset(), batch.next_offset())
        }
        Action::Abort(_) => "abort".into(),
        Action::RaiseStart(start) => format!("start {start}"),
        Action::FollowEpoch(epoch) => format!("epoch {epoch}"),
        Action::Warn(_) => "warn".into(),
    };
    Vec::from_iter(actions.iter().map(word)).join(", ")
}

/// A copier that has read its log, and then got these batches.
fn offered<'a>(logs: &'a Log, batches: &[Batch]) -> (Copier, Draft<'a>) {
    let mut copier = Copier::new(LogId(9), (TopicId([1; 16]), 0), Epoch(1), false, Vec::new());
    let mut log = copier.draft(logs).unwrap();
    assert_eq!(copier.begin_reading(&log), Some(0));
    for piece in [Piece::Batches(vec![batch(0..logs.end as i64, b"a")]), Piece::End] {
        copier.on_piece(&mut log, piece, |_| vec![Some(false)]);
    }
    let mut records = Bytes::from_iter(batches.iter().flat_map(|batch| batch.bytes().to_vec()));
    while copier.take(&mut log, Mono(0), &mut records, |_| true) == Taken::More {}
    (copier, log)
}

/// A copier whose log agrees with the source's up to offset 5.
pub(in crate::mirror) fn verified(topic: Uuid, epoch: i32) -> Copier {
    let mut copier = offered(&Log { end: 5, ..Log::default() }, &[batch(0..5, b"a")]).0;
    copier.route = Some(Route { address: "a:1".into(), name: "t".into(), topic, epoch });
    copier
}

#[test]
fn records_are_appended_only_behind_equal_ones() {
    let (logs, same) = (Log { end: 5, ..Log::default() }, || batch(0..5, b"a"));
    for (batches, expected, cause) in [
        (vec![same(), batch(5..7, b"b")], "append 5..7", None),
        (vec![batch(0..7, b"a")], "append 5..7", None),
        (vec![same(), batch(8..9, b"b")], "gap 5..8, append 8..9", None),
        (vec![batch(0..3, b"a")], "", None),
        (vec![batch(0..5, b"x"), batch(5..7, b"b")], "warn", Some(Cause::Diverged)),
        (vec![same(), batch(5..6, &[0; 1000])], "warn", Some(Cause::Oversized)),
    ] {
        let (copier, log) = offered(&logs, &batches);
        assert_eq!((&*shown(&log.actions), copier.failure.map(|one| one.cause)), (expected, cause));
    }
}

#[test]
fn deleted_records_are_skipped_in_a_first_copy_or_on_request() {
    for (has_caught_up, may_skip, open, start, expected, cause) in [
        (false, false, 0, 9, "warn, gap 5..9", None),
        (false, false, 1, 9, "warn, abort, gap 6..9", None),
        (false, false, 2, 6, "warn", Some(Cause::Overtaken)),
        (true, false, 0, 9, "warn", Some(Cause::Overtaken)),
        (true, true, 0, 9, "gap 5..9", None),
        (true, true, 0, 0, "", None),
    ] {
        let entry = MirrorTopic { has_caught_up, may_skip, ..MirrorTopic::default() };
        let open = (0..open).map(|id: i64| (id | COPIED_PRODUCER, 0)).collect();
        let (logs, mut copier) =
            (Log { entry, open, end: 5, ..Log::default() }, verified(Uuid::ZERO, 0));
        let mut log = copier.draft(&logs).unwrap();
        copier.on_out_of_range(&mut log, 5, start);
        assert_eq!((&*shown(&log.actions), copier.failure.map(|one| one.cause)), (expected, cause));
    }
}

#[test]
fn a_source_has_no_more_records_only_as_of_its_leaders_confirmation() {
    let mut copier = verified(Uuid::ZERO, 0);
    copier.synced = Some(Mono(20));
    for (routed_at, confirmed, expected) in
        [(5, Some(10), Some(10)), (5, Some(30), Some(20)), (5, None, None), (25, Some(22), None)]
    {
        copier.routed_at = Mono(routed_at);
        copier.confirmed = confirmed.map(|at| Confirmed::at(Mono(at)));
        assert_eq!(copier.confirmed_synced(), expected.map(Mono), "{routed_at} {confirmed:?}");
    }
}

#[test]
fn a_leader_with_an_expired_confirmation_does_not_end_the_lag() {
    let logs = Log { end: 5, ..Log::default() };
    for (age_ms, counts) in [(0, true), (30_000, true), (60_000, false)] {
        let (mut copier, sent) = (verified(Uuid::ZERO, 0), Mono::default().after_ms(age_ms));
        copier.confirmed = Some(Confirmed::at(Mono::default()));
        copier.on_fetched(&mut copier.draft(&logs).unwrap(), sent, (0, 5));
        assert_eq!((copier.synced, copier.problem.is_empty()), (counts.then_some(sent), counts));
    }
}

#[test]
fn an_error_starts_a_comparison_where_ids_or_epochs_are_missing() {
    let (logs, id) = (Log { end: 5, ..Log::default() }, Uuid([1; 16]));
    for (topic, epoch, is_trusted) in [(id, 0, true), (id, -1, false), (Uuid::ZERO, 0, false)] {
        let mut copier = verified(topic, epoch);
        let log = copier.draft(&logs).unwrap();
        copier.on_error(&log, String::new());
        assert_eq!(copier.is_verified(), is_trusted);
    }
}

#[test]
fn an_error_keeps_the_records_read_unless_they_are_narrowed_or_outdated() {
    let logs = Log { end: 5, ..Log::default() };
    for (is_narrowed, wall_ms, is_kept) in
        [(false, 0, true), (true, 0, false), (false, 60_000, false)]
    {
        let (mut copier, mut log) = offered(&logs, &[]);
        copier.route = verified(Uuid::ZERO, 0).route;
        if is_narrowed {
            copier.on_out_of_range(&mut log, 0, 2);
        }
        log.now.wall.0 = wall_ms;
        copier.on_error(&log, String::new());
        assert_eq!(!copier.is_unread(), is_kept, "{is_narrowed} {wall_ms}");
    }
}
