//! Records that are on disk and cannot be read.
//!
//! They are asked for by what they are (epoch and offsets), and one replica that has them is
//! enough. Until then they count as held where logs are compared, since they may be committed; an
//! acknowledgement ends before them; and who cannot read a record never says that it does not have
//! it (Alagappan et al., Protocol-Aware Recovery, FAST 2018).
//!
//! A new leader first looks into those above its high watermark. It truncates at one of them only
//! if so many voters never had it that no majority can have held it. A replica that is the only
//! voter can never know: its storage decides at recovery, and reports it.

use super::replica::{Leader, Role, Stage};
use super::{Body, Effect, Holding, Offset, Replica, ReplicaId, Span, Write};

impl Replica {
    /// Some records cannot be read any more. A leader can neither commit nor cut off what it cannot
    /// read above the high watermark: the next one, which may be itself, looks into it first.
    pub(super) fn lost(&mut self, span: Span) {
        self.image.log.lose(span);
        let Role::Leader(leader) = &self.role else { return };
        let begun = !matches!(leader.stage, Stage::Resolving { .. });
        if begun && self.unresolved().is_some() {
            self.step_down();
        }
    }

    /// Asks everybody for some records that cannot be read; `chance` says which, so that one that
    /// nobody has does not keep the others waiting.
    pub(super) fn ask_for_unreadable(&self, chance: u32, out: &mut Vec<Effect>) {
        let faulty = self.image.log.faulty();
        if !faulty.is_empty() {
            let span = faulty[chance as usize % faulty.len()];
            let ask = Body::Ask { span, leads: false };
            self.send_all(ask, out);
            // A leader that is no member any more stays until those who are left are whole.
            let leader = self.standing().leader.filter(|id| *id != self.me);
            if let Some(id) = leader.filter(|id| !self.configuration().members().contains(id)) {
                self.send(id, ask, out);
            }
        }
    }

    /// Looks into the first unreadable record above the high watermark, or begins the epoch if
    /// there is none.
    pub(super) fn resolve(&mut self, out: &mut Vec<Effect>) {
        match self.unresolved() {
            Some(span) => self.send_all(Body::Ask { span, leads: true }, out),
            None => self.begin(out),
        }
    }

    pub(super) fn unresolved(&self) -> Option<Span> {
        let above = |span: &&Span| span.to > self.high_watermark;
        let span = self.image.log.faulty().iter().find(above)?;
        Some(Span { from: span.from.max(self.high_watermark), ..*span })
    }

    pub(super) fn asked(
        &mut self,
        from: ReplicaId,
        span: Span,
        leads: bool,
        out: &mut Vec<Effect>,
    ) {
        if leads {
            self.follow(from);
        }
        let holding = self.holding(span);
        // After a crash that forgets this epoch, an older leader could still hand over what was
        // denied here.
        let kept = self.durable.epoch == self.epoch();
        if holding != Holding::DontHave || clause!(self, DenyBeforeEpochDurable, kept, true) {
            self.send(from, Body::Answer { span, holding }, out);
        }
    }

    fn holding(&self, span: Span) -> Holding {
        let log = &self.image.log;
        if span.from < log.start() {
            return Holding::Trimmed { start: log.start() };
        }
        let to = log.agrees(span);
        if to <= span.from {
            return Holding::DontHave;
        }
        match log.unreadable_from(span.from) {
            Some(at) if at == span.from => {
                clause!(self, DenyUnreadable, Holding::Faulty, Holding::DontHave)
            }
            at => Holding::Have { to: at.map_or(to, |at| at.min(to)) },
        }
    }

    pub(super) fn answered(
        &mut self,
        from: ReplicaId,
        span: Span,
        holding: Holding,
        out: &mut Vec<Effect>,
    ) {
        self.follower(from);
        // An answer may be late: then these records are mended, or others are in their place.
        let log = &self.image.log;
        let at = span.from;
        if log.unreadable_from(at) != Some(at) || log.run(at).epoch != span.epoch {
            return;
        }
        match holding {
            Holding::Have { to } => {
                self.write(Write::Repair { span: Span { to: to.min(span.to), ..span } }, out);
            }
            Holding::Trimmed { start } => self.gone(span, start, out),
            // Not only the first: storage may repair that one only together with later ones.
            Holding::DontHave if at >= self.high_watermark => return self.denied(from, at, out),
            Holding::DontHave | Holding::Faulty => return,
        }
        if let Role::Leader(Leader { stage: Stage::Resolving { .. }, .. }) = self.role {
            self.resolve(out);
        }
    }

    /// Another replica has let go of what was asked for: it was committed, and is wanted no more.
    /// What is readable above it stays.
    fn gone(&mut self, span: Span, start: Offset, out: &mut Vec<Effect>) {
        if matches!(self.role, Role::Leader(_)) {
            // Who wins has all that is committed, so its own log holds what went there.
            self.commit_to(start, out);
        }
        self.trim(span.to.min(start).min(self.high_watermark), out);
    }

    /// A replica does not have a record that a new leader must know of.
    fn denied(&mut self, by: ReplicaId, at: Offset, out: &mut Vec<Effect>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Stage::Resolving { without } = &mut leader.stage else { return };
        without.entry(by).and_modify(|from| *from = at.min(*from)).or_insert(at);
        let may_have = |id| without.get(&id).is_none_or(|from| at < *from);
        let committed = self.durable.configuration.may_have_been_quorum(may_have);
        if clause!(self, CutOnOneDenial, !committed, true) {
            leader.followers.iter_mut().for_each(|follower| follower.next = at);
            self.truncate(at, out);
            self.resolve(out);
        }
    }
}
