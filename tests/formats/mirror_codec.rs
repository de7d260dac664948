//! The bytes of the mirrors' positional codec in format 5.
//!
//! They are stored, and sent to other nodes, clusters and commands, without a version. No
//! expectation here may change: new state needs a new record or message.

use sordini_core::base::mirror::messages::*;
use sordini_core::base::mirror::*;
use sordini_core::base::store_status::Tagged;
use sordini_core::metadata::mirrors::{Mirror, MirrorTopic};
use std::fmt::Debug;

/// A value and its bytes in hex.
type Sample<T> = (T, String);

fn encode(value: &impl Tagged) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.put(&mut bytes);
    bytes
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[track_caller]
fn verified<T: Tagged + PartialEq + Debug>(value: T, expected: String) -> Sample<T> {
    let bytes = encode(&value);
    assert_eq!(hex(&bytes), expected, "{value:?}");
    let mut rest = &bytes[..];
    assert_eq!((T::take(&mut rest).as_ref(), rest.len()), (Some(&value), 0));
    (value, expected)
}

fn yes() -> Sample<bool> {
    (true, "01".into())
}

fn int<T: From<u8>>() -> Sample<T> {
    (4.into(), "00000004".into())
}

fn long<T: From<u8>>() -> Sample<T> {
    (8.into(), "0000000000000008".into())
}

fn text(text: &str) -> Sample<String> {
    (text.into(), format!("{:08x}{}", text.len(), hex(text.as_bytes())))
}

fn id() -> Sample<[u8; 16]> {
    ([7; 16], "07".repeat(16))
}

fn some<T>((value, hex): Sample<T>) -> Sample<Option<T>> {
    (Some(value), format!("01{hex}"))
}

fn list<T>((value, hex): Sample<T>) -> Sample<Vec<T>> {
    (vec![value], format!("00000001{hex}"))
}

fn pair<A, B>(first: Sample<A>, second: Sample<B>) -> Sample<(A, B)> {
    ((first.0, second.0), first.1 + &second.1)
}

/// Verifies that a struct is exactly these fields, in this order. They are set one at a time, so
/// that a swap of two with equal samples shows too.
macro_rules! fields {
    ($type:ty { $($field:ident: $sample:expr),* }) => {{
        let mut value = <$type>::default();
        let (mut parts, mut indexes) = ([$(hex(&encode(&value.$field))),*], 0..);
        $(
            (value.$field, parts[indexes.next().unwrap()]) = $sample;
            verified(value.to_owned(), parts.concat());
        )*
        (value, parts.concat())
    }};
}

/// Verifies the number and the fields of each variant.
macro_rules! variants {
    ($type:ident: $($number:literal $variant:ident { $($field:ident: $sample:expr),* })*) => {$(
        $(let $field = $sample;)*
        let expected = [hex(&[$number]), $($field.1),*].concat();
        verified($type::$variant { $($field: $field.0),* }, expected);
    )*};
}

fn phase() -> Sample<Phase> {
    (Phase::Sealing, "03".into())
}

fn fence() -> Sample<Fence> {
    (Fence::Acl, "02".into())
}

fn omitted() -> Sample<Without> {
    fields! { Without { offsets: yes(), acls: yes(), quotas: yes(), schemas: yes() } }
}

fn failure() -> Sample<Failure> {
    let cause = (Cause::Truncated, "01".into());
    fields! { Failure { partition: int(), cause: cause, end: long(), at: long() } }
}

fn final_offsets() -> Sample<Final> {
    fields! { Final {
        end: long(), stable: long(), aborted: int(), source_end: some(long()), lag_ms: long()
    } }
}

fn note() -> Sample<Note> {
    fields! { Note { kind: text("k"), name: text("n"), why: text("w") } }
}

#[test]
fn stored_state_keeps_its_bytes() {
    variants! { Phase:
        0 Mirroring {} 1 Paused {} 2 Stopping {} 3 Sealing {} 4 Forcing {} 5 Stopped {} 6 Fenced {}
        7 Unfenced {}
    }
    variants! { Fence: 0 None {} 1 ReadOnly {} 2 Acl {} 3 FirstAcl {} 4 Existing {} 5 Manual {} }
    variants! { Cause:
        0 Diverged {} 1 Truncated {} 2 Overtaken {} 3 Tombstones {} 4 Recreated {} 5 Deleted {}
        6 Legacy {} 7 Unreadable {} 8 Oversized {}
    }
    verified((false, None::<u64>), "0000".into());
    fields! { Mirror {
        source: text("s"), credentials: some(long()), cluster_id: some(text("c")),
        throttle_bytes: long(), without: omitted(), patterns: list(text("p")), is_paused: yes(),
        finished: list(text("f")), stop_timeout_ms: long(), stop_error: text("e"),
        pause_ms: some(long())
    } };
    fields! { MirrorTopic {
        mirror: text("m"), source_id: id(), phase: phase(), generation: long(), revision: long(),
        since_ms: long(), synced_ms: long(), has_caught_up: yes(), failures: list(failure()),
        may_skip: yes(), attempt: long(), fence: fence(), is_lifted: yes(), versions: list(long()),
        finals: list(final_offsets()), is_forced: yes(), is_watched: yes(), strays: long()
    } };
}

#[test]
fn commands_and_responses_keep_their_bytes() {
    assert_eq!((MIRROR_TAG, CREDENTIALS_TAG), (21_334, 21_335));
    let ends = fields! { TopicEnds { topic: text("t"), id: id(), ends: list(long()) } };
    variants! { MirrorCommand:
        0 Create { name: text("n"), source: text("s"), throttle_bytes: long(), without: omitted() }
        1 Update { name: text("n"), source: some(text("s")), throttle_bytes: some(long()) }
        2 Delete { name: text("n") }
        3 Start { name: text("n"), patterns: list(text("p")) }
        4 Pause { name: text("n"), patterns: list(text("p")) }
        5 Resume { name: text("n"), patterns: list(text("p")), skips: yes() }
        6 Stop {
            name: text("n"), patterns: list(text("p")), is_forced: yes(), timeout_ms: long(),
            confirmed: list(text("c"))
        }
        7 Fence { topics: list(text("t")), by: text("b"), attempt: long() }
        8 Unfence { topics: list(text("t")), by: text("b"), attempt: long() }
        9 Release { name: text("n"), patterns: list(text("p")) }
        10 Adopt { name: text("n"), topics: list(ends.clone()) }
    }
    let planned = fields! { PlannedTopic {
        topic: text("t"), fence: fence(), is_related: yes(), has_transactions: yes(),
        lag_ms: some(long())
    } };
    variants! { MirrorReply:
        0 Done { topics: list(text("t")) }
        1 Pending { why: text("w") }
        2 Plan { topics: list(planned) }
        3 Fenced { topics: list(ends) }
    }
    let topic = fields! { TopicStatus {
        topic: text("t"), id: id(), phase: phase(), since_ms: long(), partitions: int(),
        lag_ms: some(long()), behind: long(), copied: long(), is_first_copy: yes(),
        failures: list(failure()), problem: text("p"), fence: fence(), is_forced: yes(),
        finals: list(final_offsets()), strays: long()
    } };
    let mirror = fields! { MirrorStatus {
        name: text("n"), source: text("s"), cluster_id: some(text("c")), is_sordini: yes(),
        has_credentials: yes(), lacking_credentials: list(int()), patterns: list(text("p")),
        without: omitted(), throttle_bytes: long(), is_paused: yes(), problem: text("p"),
        survey_age_ms: some(long()), offsets_age_ms: some(long()), has_final_offsets: yes(),
        stop_progress: text("s"), stop_error: text("e"), pause_ms: some(long()),
        topics: list(topic), not_copied: list(note())
    } };
    fields! { MirrorOverview { mirrors: list(mirror), fenced: list(pair(text("t"), text("c"))) } };
}

#[test]
fn peer_messages_keep_their_bytes() {
    let mirror = fields! { MirrorReport {
        name: text("n"), credentials: some(long()), is_busy: yes(), coordinators: list(int()),
        offsets_from: long(), offsets_age_ms: long(), not_copied: list(note())
    } };
    let row = fields! { PartitionRow {
        partition: int(), settled: long(), is_committed: yes(), is_verified: yes(),
        state: final_offsets()
    } };
    let topic = fields! { TopicReport {
        topic: id(), revision: long(), partitions: int(), lag_ms: long(), synced_ms: some(long()),
        behind: long(), copied: long(), producers: list(long()), problem: text("p"),
        failures: list(failure()), rows: list(row)
    } };
    let node = fields! { NodeReport { mirrors: list(mirror), topics: list(topic) } };
    let end = fields! { CopiedEnd { log: long(), end: long(), synced_ms: some(long()) } };
    variants! { MirrorMessage:
        0 Report { report: node }
        1 Shares { nodes: list(pair(text("m"), int())) }
        2 WantEnds { logs: list(long()) }
        3 Ends { ends: list(end) }
        4 WantCredentials { id: long() }
    }
}
