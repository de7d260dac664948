//! `sordini store move`: makes the controller's store that of the cluster.
//!
//! If the store has every chunk and the newest recovery point, only the claim is written again.
//! Otherwise the cluster commits a new claim, which no store has yet, then takes the missing chunks
//! out of its manifests, and writes the claim last. So no node uploads or deletes in between, an
//! interrupted move can be repeated, and nothing in any store counts as garbage because of it.
//!
//! A missing chunk stays listed if older chunks have some of its records, as the parts of a merge
//! do. It is then an ordinary loss, which the controller rebuilds or `sordini store skip` patches.
//!
//! The plan is made again after the consent, since another cluster may have claimed the store by then.

use super::job::Next;
use super::owner::{get, is_later, is_sordinis, list};
use crate::base::store_status::{ChunkRange, StoreReply};
use crate::maintenance::tiering::scrub::{Check, Damage, Object, Part};
use crate::metadata::remote::{CHUNK_PREFIX, CUT_PREFIX, OWNER_PREFIX, claim_number};
use crate::metadata::remote::{Chunk, ChunkId, ChunkName, CustodyChange, CutHeader, CutId};
use crate::metadata::remote::{Heartbeat, Owner};
use crate::metadata::{Metadata, PartitionId};
use crate::seam::store::StoreRequest;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Offset;
use sordini_mutant::mutant;

/// The most records that are proposed at a time.
const PROPOSALS_MAX: usize = 100;

const BEHIND: &str = "this store has a later recovery point than this cluster's metadata. If the \
                      original of these data directories still runs, it loses the store. Its later \
                      objects stay until `sordini store clean`";

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Move {
    stage: Stage,
    /// The cluster's claim; from the plan on, the one to write.
    claim: Owner,
    url: u32,
    /// The highest claim number in any key, and in the keys of claims.
    highest: (u64, Option<u64>),
    /// The claims that were read; none if one is corrupt.
    claims: BTreeMap<u64, Option<Owner>>,
    heartbeat: Option<CutId>,
    /// A key of any cluster.
    occupant: Option<String>,
    /// Whether an object shows that the store is this cluster's, or a copy of it.
    is_related: bool,
    has_point: bool,
    /// Whether the plan has found a later recovery point than the metadata's.
    is_behind: bool,
    /// The chunks of the manifests that the store has.
    present: BTreeSet<ChunkId>,
    /// Those within which an older, unlisted chunk begins.
    with_parts: BTreeSet<ChunkId>,
    /// The missing ones among them, until the scrub takes them.
    salvageable: Vec<Object>,
    /// The end of each manifest when the plan was made.
    ends: BTreeMap<PartitionId, Offset>,
    missing: Vec<(PartitionId, ChunkRange)>,
    /// What the manifests must still give up, last first.
    losses: Vec<CustodyChange>,
    /// While the plan is made again.
    consent: Option<Consent>,
}

/// The plan that the operator has accepted.
#[derive(Clone, Debug)]
struct Consent {
    claim: Owner,
    is_behind: bool,
    missing: Vec<(PartitionId, ChunkRange)>,
    /// The first offset on each leader's disk.
    starts: BTreeMap<(String, i32), u64>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    New,
    Listing,
    Reading,
    Committing,
    Writing,
    Verifying,
}

impl Move {
    pub fn new(claim: Owner, url: u32) -> Move {
        Move { claim, url, ..Move::default() }
    }

    /// Whether the plan needs no consent: the store is empty, and the cluster has no chunks.
    pub fn is_trivial(&self) -> bool {
        self.missing.is_empty() && self.occupant.is_none() && self.heartbeat.is_none()
    }

    pub fn on_key(&mut self, metadata: &Metadata, key: &str) {
        self.highest.0 = self.highest.0.max(claim_number(key).unwrap_or(0));
        self.highest.1 = self.highest.1.max(Owner::number_of(key));
        // A running controller writes its heartbeat into a store that was just emptied.
        if self.occupant.is_none() && key != Heartbeat::KEY && is_sordinis(key) {
            self.occupant = Some(key.into());
        }
        let chunk = ChunkName::parse(key);
        let listed =
            chunk.filter(|id| metadata.manifest(id.0).and_then(|m| m.object(id.1)).is_some());
        let is_signed = |(_, name): ChunkId| self.claim.signature() == Some(name.attempt >> 32);
        let is_own = chunk.or_else(|| ChunkName::parse_tail(key)).is_some_and(is_signed);
        self.is_related |= is_own || listed.is_some();
        self.present.extend(listed);
        let unlisted = chunk.filter(|_| mutant!(J02, listed.is_none(), false));
        // The last chunk is never merged.
        if let Some((place, part)) = unlisted
            && let Some([merged, _, ..]) =
                metadata.manifest(place).map(|m| m.chunks_from(part.base))
            && merged.name.base <= part.base
            && (part.owner, part.seen) < (merged.name.owner, merged.name.seen)
        {
            self.with_parts.insert((place, merged.name));
        }
    }

    /// The missing chunks that stay listed, once the move is committed.
    pub fn take_losses(&mut self) -> Vec<(Check, Damage)> {
        let is_committed = matches!(self.stage, Stage::Writing | Stage::Verifying);
        let objects = self.salvageable.extract_if(.., |_| is_committed);
        objects.map(|object| (Check::confirming(object, Part::Summary), Damage::Missing)).collect()
    }

    pub fn on_object(&mut self, metadata: &Metadata, key: &str, bytes: &[u8]) {
        self.on_key(metadata, key);
        if let Some(number) = Owner::number_of(key) {
            let claim = Owner::decode(bytes);
            self.is_related |= claim.is_some_and(|claim| claim.cluster == self.claim.cluster);
            self.claims.insert(number, claim);
        } else if key == Heartbeat::KEY {
            self.heartbeat = Heartbeat::decode(bytes).map(|heartbeat| heartbeat.cut);
            self.highest.0 = self.highest.0.max(self.heartbeat.map_or(0, |cut| cut.owner));
        } else if let Some(header) = CutHeader::decode(bytes) {
            self.has_point |= metadata.kept_cuts().cuts.last() == Some(&header);
            self.is_related |= self.has_point;
        }
    }

    /// The operator has consented, and has asked the leaders where their disks begin.
    pub fn prepare(
        &mut self,
        metadata: &Metadata,
        local_starts: Vec<(String, i32, u64)>,
    ) -> Result<(), String> {
        if metadata
            .manifests()
            .any(|(at, m)| !m.chunks.is_empty() && self.ends.get(&at) < Some(&m.end))
        {
            return Err("chunks were uploaded since the preview; run the command again".into());
        }
        let starts =
            local_starts.into_iter().map(|(topic, index, start)| ((topic, index), start)).collect();
        let missing = std::mem::take(&mut self.missing);
        let consent = Consent { claim: self.claim, is_behind: self.is_behind, missing, starts };
        *self = Move::new(metadata.store_owner().unwrap_or_default(), self.url);
        self.consent = Some(consent);
        Ok(())
    }

    /// Takes the second plan, unless it gives up more than the first.
    fn accept(&mut self, metadata: &Metadata, consent: Consent) -> Result<(), String> {
        let Consent { claim, is_behind, missing: shown, starts } = consent;
        let is_shown = |(place, range): &(PartitionId, ChunkRange)| {
            let after = shown.partition_point(|(at, old)| (at, old.from) <= (place, range.from));
            shown[..after].last().is_some_and(|(at, old)| at == place && range.to <= old.to)
        };
        if claim != self.claim || self.is_behind && !is_behind || !self.missing.iter().all(is_shown)
        {
            return Err("the store has changed since the preview; run the command again".into());
        }
        for (place, range) in std::mem::take(&mut self.missing).into_iter().rev() {
            let Some(manifest) = metadata.manifest(place) else { continue };
            // A leader that returns may have all of them.
            let start = starts.get(&(range.topic, range.partition));
            let resume = start.map_or(manifest.start, |start| Offset(*start));
            let (from, to) = (Offset(range.from), Offset(range.to));
            self.losses.push(CustodyChange::Lost { place, from, to, resume });
        }
        self.present.clear();
        Ok(())
    }

    /// `objection` says why the nodes cannot move now.
    pub fn next(
        &mut self,
        metadata: &Metadata,
        job: u64,
        objection: Option<String>,
    ) -> Result<Next, String> {
        let (claim, key) = (self.claim, Owner::key(self.claim.number));
        let next;
        (self.stage, next) = match self.stage {
            Stage::New => {
                let all = [OWNER_PREFIX, CUT_PREFIX, CHUNK_PREFIX].map(|prefix| list(prefix, None));
                (Stage::Listing, Next::Send(all.into()))
            }
            Stage::Listing => (Stage::Reading, Next::Send(self.reads(metadata))),
            Stage::Reading => {
                let plan = self.plan(metadata, job)?;
                let Some(consent) = self.consent.take() else { return Ok(Next::Plan(plan)) };
                objection.map_or(Ok(()), Err)?;
                self.accept(metadata, consent)?;
                (Stage::Committing, Next::Send(Vec::new()))
            }
            Stage::Committing => {
                let changes = self.changes(metadata)?;
                if !changes.is_empty() {
                    return Ok(Next::Propose(changes));
                }
                let body = vec![claim.encode()];
                let write = match self.claims.remove(&claim.number) {
                    Some(_) => StoreRequest::Put { key, body },
                    None => StoreRequest::Create { key, body },
                };
                (Stage::Writing, Next::Send(vec![write]))
            }
            Stage::Writing => (Stage::Verifying, Next::Send(vec![get(&key)])),
            Stage::Verifying if self.claims.get(&claim.number) == Some(&Some(claim)) => {
                return Ok(Next::Done);
            }
            Stage::Verifying => {
                return Err(format!("{key} does not have what was written; run the command again"));
            }
        };
        Ok(next)
    }

    /// No listing proves that an object is absent.
    fn reads(&mut self, metadata: &Metadata) -> Vec<StoreRequest> {
        let mut reads = vec![get(Heartbeat::KEY)];
        let point = metadata.kept_cuts().cuts.last().map(|cut| cut.id.key());
        reads.extend(point.map(|key| StoreRequest::Get { key, at: 0, len: CutHeader::BYTES }));
        for (place, manifest) in metadata.manifests() {
            self.ends.insert(place, manifest.end);
            let absent = manifest.objects().filter(|c| !self.present.contains(&(place, c.name)));
            reads.extend(absent.map(|c| StoreRequest::Get {
                key: c.name.key(place),
                at: 0,
                len: 1,
            }));
        }
        // Last, so that the claims are current when the new one is written.
        let (own, listed) = (self.claim.number, self.highest.1.unwrap_or(1));
        let numbers = BTreeSet::from([1, own, own + 1, listed, self.highest.0 + 1]);
        reads.extend(numbers.into_iter().map(|n| get(&Owner::key(n))));
        reads
    }

    fn plan(&mut self, metadata: &Metadata, job: u64) -> Result<StoreReply, String> {
        self.refuse_foreign()?;
        let mut chunks = 0;
        for (place, manifest) in metadata.manifests() {
            chunks += manifest.objects().count() as u64;
            let is_absent = |c: &Chunk| !c.is_gap() && !self.present.contains(&(place, c.name));
            let has_parts = |c: &Chunk| self.with_parts.contains(&(place, c.name));
            let salvageable = manifest.objects().filter(|c| is_absent(c) && has_parts(c));
            self.salvageable.extend(salvageable.map(|chunk| Object::Chunk(place, *chunk)));
            let is_missing = |c: &Chunk| is_absent(c) && !has_parts(c);
            let runs = manifest.chunks.chunk_by(|a, b| is_missing(a) == is_missing(b));
            let runs = runs.filter(|run| is_missing(&run[0]));
            self.missing.extend(runs.map(|run| (place, describe(metadata, place, run))));
        }
        self.is_behind = self.heartbeat.is_some_and(|cut| is_later(metadata, cut));
        let keeps_points = self.missing.is_empty()
            && self.salvageable.is_empty()
            && self.has_point
            && !self.is_behind
            && self.highest.0 <= self.claim.number;
        if !keeps_points {
            self.claim = self.claim.claim(self.claim.number.max(self.highest.0) + 1, self.url);
        }
        let missing = self.missing.iter().map(|(_, range)| range.clone()).collect();
        let mut warnings = Vec::from_iter(self.is_behind.then(|| BEHIND.to_owned()));
        if let count @ 1.. = self.salvageable.len() {
            warnings.push(format!(
                "older chunks have records of missing ones ({count}), which are not given up. The \
                 controller rebuilds what it can, and `sordini store status` shows the rest"
            ));
        }
        let warning = warnings.join("; ");
        Ok(StoreReply::Move { job, chunks, missing, keeps_points, warning })
    }

    fn refuse_foreign(&self) -> Result<(), String> {
        let (own, highest) = (self.claim, self.highest.0);
        let is_own = |number| {
            let claim = self.claims.get(&number).copied().flatten();
            claim.map(|claim| claim.cluster == own.cluster)
        };
        let why = match &self.occupant {
            _ if highest > own.number && is_own(highest) != Some(true) => {
                format!("has objects of the later claim {highest}: a restore has taken it over")
            }
            _ if highest == own.number && is_own(highest) == Some(false) => {
                format!("belongs to another cluster ({})", Owner::key(highest))
            }
            Some(key) if !self.is_related => format!("has {key}, and nothing of this cluster"),
            _ => return Ok(()),
        };
        Err(format!(
            "the store {why}. Give all nodes an empty prefix, or a copy of their own store"
        ))
    }

    /// The records that must be committed before the claim is written.
    fn changes(&mut self, metadata: &Metadata) -> Result<Vec<CustodyChange>, String> {
        if metadata.store_owner() != Some(self.claim) {
            let change = CustodyChange::Moved { owner: self.claim };
            return match metadata.accepts_custody(&change) {
                true => Ok(vec![change]),
                false => Err("another move has overtaken this one; run the command again".into()),
            };
        }
        while self.losses.pop_if(|change| !metadata.accepts_custody(change)).is_some() {}
        let open = self.losses.iter().rev().filter(|change| metadata.accepts_custody(change));
        Ok(open.take(PROPOSALS_MAX).cloned().collect())
    }
}

/// Describes consecutive chunks of a manifest.
pub(super) fn describe(metadata: &Metadata, place: PartitionId, run: &[Chunk]) -> ChunkRange {
    let start = metadata.manifest(place).map_or(0, |manifest| manifest.start.0);
    ChunkRange {
        topic: metadata.topic_by_id(place.0).map(|t| t.name.to_string()).unwrap_or_default(),
        partition: place.1,
        from: run.first().map_or(0, |first| first.name.base.0).max(start),
        to: run.last().map_or(0, |last| last.next.0),
        bytes: run.iter().map(|chunk| chunk.bytes).sum(),
        max_timestamp: run.iter().map(|chunk| chunk.max_timestamp).max().unwrap_or(-1),
    }
}
