//! The periodic look at a source: its topics and their configs, its ACLs, quotas and users.

use super::access_survey::AccessSurvey;
use super::missing::Missing;
use super::topics::{self, Follow, Followed, Wanted};
use super::{Cluster, Proposals};
use crate::base::mirror::{Fence, Note};
use crate::base::source_versions::SourceVersions;
use crate::metadata::{FeatureLevel, Metadata, ResourceKind};
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Port, Source, error_text};
use crate::mirror::view::{NO_ID, View};
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::primitive::Str;

/// The most topics of each kind, new or known, in one request for configs.
const TOPICS_MAX: usize = 500;
const NOTES_MAX: usize = 300;

/// What the source was last asked.
#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    Topics,
    Versions(View),
    Access(Vec<Wanted>),
    /// Nothing: the ACLs are being proposed.
    Clearing(Vec<Wanted>),
    Configs(Vec<Wanted>),
    /// Nothing: the topics are being proposed.
    Following(Followed),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Survey {
    step: Step,
    line: Line,
    locator: Locator,
    began: Mono,
    due: Mono,
    /// Until when a command waits for it, so that it runs even while the mirror is paused.
    pub wanted_until: Mono,
    /// When the last complete one began.
    pub completed: Option<Mono>,
    pub problem: String,
    pub is_sordini: bool,
    access: AccessSurvey,
    /// When the last complete one ended.
    ended: Mono,
    /// The last topic whose configs were read, while others wait for their turn.
    cursor: String,
    /// Whether the current one has left topics to be created.
    has_more: bool,
    /// What the last complete pass over all topics did not copy, and the current one.
    notes: [BTreeSet<Note>; 2],
    /// The lacking topics whose configs the current one has yet to ask for.
    queue: Vec<Wanted>,
    /// What the last complete one has found lacking, and the current one.
    pub missing: Missing,
    lacking: Missing,
}

impl Survey {
    /// Begins anew, and forgets what was found.
    pub fn restart(&mut self, port: &mut Port) {
        self.line.abandon(port);
        self.locator.abandon(port);
        self.access.abandon(port);
        let wanted_until = port.now().after_ms(port.timing.probe_ms);
        *self = Survey { wanted_until, is_sordini: self.is_sordini, ..Survey::default() };
    }

    /// Whether it is recent enough for a cut-over. If not, the next one is due.
    pub fn want_fresh(&mut self, port: &Port) -> bool {
        let knows_fence = self.is_sordini || self.access.has_asked_for_acls();
        // A slow source's survey is as recent as can be if it has just ended.
        let is_fresh = self.completed.is_some()
            && port.now().ms_since(self.ended) <= port.timing.survey_fresh_ms
            && self.problem.is_empty()
            && !self.has_more
            && knows_fence;
        self.access.is_fence_wanted = !is_fresh;
        if !is_fresh && matches!(self.step, Step::Idle) {
            self.wanted_until = port.now().after_ms(port.timing.probe_ms);
            self.due = Mono::default();
        }
        is_fresh
    }

    pub fn notes(&self) -> impl Iterator<Item = &Note> {
        self.notes[0].union(&self.notes[1]).chain(self.access.notes())
    }

    /// How a topic can be fenced.
    pub fn fence_for(&self, topic: &str) -> Result<Fence, String> {
        if self.is_sordini { Ok(Fence::ReadOnly) } else { self.access.fence_for(topic) }
    }

    pub fn on_followed(&mut self, followed: Followed) {
        self.step = Step::Following(followed);
    }

    pub fn advance(
        &mut self,
        port: &mut Port,
        cluster: Cluster<'_>,
        out: &mut Proposals,
        source: &Source,
    ) {
        let (metadata, mut notes) = (cluster.metadata, Vec::new());
        let next = match &mut self.step {
            Step::Idle => return self.begin(port, source),
            Step::Topics => self
                .locator
                .poll(port, source)
                .map(|view| Ok(self.on_view(port, metadata, out, source, view?))),
            Step::Versions(view) => {
                self.line.poll_one(port).map(|reply| (std::mem::take(view), reply)).map(
                    |(view, reply)| {
                        self.on_versions(port, metadata, source, &view, &reply?, &mut notes)
                    },
                )
            }
            Step::Access(wanted) => (!self.access.advance(port, cluster, out, source))
                .then(|| Ok(Step::Clearing(std::mem::take(wanted)))),
            Step::Clearing(wanted) => {
                let mut wanted = std::mem::take(wanted);
                self.access.retain_cleared(cluster, source, &mut wanted, &mut notes);
                let known = self.enqueue(wanted);
                Some(Ok(self.ask_for_configs(port, source, known)))
            }
            Step::Configs(wanted) => self.line.poll_one(port).map(|configs| {
                let (mirror, wanted) = (source.name.clone(), std::mem::take(wanted));
                out.topics = Some(Follow { mirror, wanted, configs: configs? });
                Ok(Step::Following(Followed::default()))
            }),
            // A status must not show a complete survey without its topics.
            Step::Following(followed) if cluster.committed < followed.end => None,
            Step::Following(followed) => {
                notes.append(&mut followed.notes);
                // Only progress ends a survey early, or refused topics would starve those behind.
                self.has_more = followed.has_more || followed.has_created && !self.queue.is_empty();
                if mutant!(Y08, self.has_more, true) {
                    self.queue.clear();
                }
                Some(Ok(self.ask_for_configs(port, source, Vec::new())))
            }
        };
        if let Some(Ok(Step::Clearing(_))) = next {
            port.after_ms(0);
        }
        self.lacking.explain(&mut notes);
        notes.truncate(NOTES_MAX.saturating_sub(self.notes[1].len()));
        self.notes[1].extend(notes);
        match next {
            None => {}
            Some(Ok(Step::Idle)) => self.complete(port),
            Some(Ok(step)) => self.step = step,
            Some(Err(why)) => self.fail(port, source, why),
        }
    }

    fn begin(&mut self, port: &mut Port, source: &Source) {
        if (port.now() < self.wanted_until || !source.mirror.is_paused) && port.is_due(self.due) {
            (self.began, self.step) = (port.now(), Step::Topics);
            self.locator.ask(port, source, Lane::Survey, None);
        }
    }

    fn complete(&mut self, port: &mut Port) {
        (self.completed, self.ended, self.step) = (Some(self.began), port.now(), Step::Idle);
        self.problem.clear();
        (self.missing, self.wanted_until) = (std::mem::take(&mut self.lacking), Mono::default());
        let pause_ms = if self.has_more { port.timing.poll_ms } else { port.timing.refresh_ms };
        self.due = port.after_ms(pause_ms);
        if self.cursor.is_empty() {
            self.notes[0] = std::mem::take(&mut self.notes[1]);
        }
    }

    fn fail(&mut self, port: &mut Port, source: &Source, why: String) {
        if !matches!(std::mem::take(&mut self.step), Step::Topics) {
            self.locator.distrust();
        }
        if self.problem.is_empty() {
            port.warn(&source.name, format!("the source cannot be used: {why}"));
        }
        (self.problem, self.due) = (why, port.after_ms(port.timing.retry_ms));
    }

    fn ask(
        &mut self,
        port: &mut Port,
        source: &Source,
        request: &impl Message,
        step: Step,
    ) -> Step {
        let address = self.locator.address(source);
        self.line.send(port, source, Lane::Survey, &address, request);
        step
    }

    fn on_view(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        source: &Source,
        view: View,
    ) -> Step {
        let id = view.cluster_id.clone();
        out.change_mirror(metadata, &source.name, |mirror| _ = mirror.cluster_id.get_or_insert(id));
        let request = ApiVersionsRequest {
            client_software_name: Str::of("sordini-mirror"),
            client_software_version: Str::of("1"),
            ..Default::default()
        };
        self.ask(port, source, &request, Step::Versions(view))
    }

    fn on_versions(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        source: &Source,
        view: &View,
        versions: &ApiVersionsResponse,
        notes: &mut Vec<Note>,
    ) -> Result<Step, String> {
        // Outdated configs and ACLs would replace newer ones.
        if !view.is_confirmed {
            return Err("too few of its brokers respond to rule out stale metadata; check that \
                        they run, and that this cluster can reach their advertised listeners"
                .into());
        }
        // A Sordini that is taken for Kafka would get a weaker fence, or none.
        if versions.error_code != 0 {
            return Err(format!("ApiVersions has failed: {}", error_text(versions.error_code)));
        }
        let mut features = versions.finalized_features.iter();
        let level = features.find(|feature| &*feature.name == FeatureLevel::NAME);
        self.is_sordini =
            level.is_some_and(|level| level.max_version_level >= FeatureLevel::MIRRORING.0 as i16);
        let has_ids = view.topics.values().all(|topic| topic.error != 0 || topic.id != NO_ID);
        for limitation in SourceVersions::of(versions).limitations(has_ids) {
            if limitation.is_refusal() {
                return Err(limitation.to_string());
            }
            notes.push(Note::warning("source", "", limitation.to_string()));
        }
        let (wanted, address) =
            (topics::wanted(metadata, source, view, notes)?, self.locator.address(source));
        (self.lacking, self.access.is_sordini) = (Missing::of(&wanted), self.is_sordini);
        Ok(match self.access.begin(port, metadata, source, address, &wanted) {
            true => Step::Access(wanted),
            false => Step::Clearing(wanted),
        })
    }

    /// Queues the new topics and partitions. Returns the other topics whose turn it is.
    fn enqueue(&mut self, wanted: Vec<Wanted>) -> Vec<Wanted> {
        let (queue, mut rest): (Vec<_>, Vec<_>) =
            wanted.into_iter().partition(|one| one.is_lacking);
        (self.queue, self.has_more) = (queue, false);
        rest.retain(|one| one.name > self.cursor);
        self.cursor =
            rest.get(TOPICS_MAX).map_or(String::new(), |_| rest[TOPICS_MAX - 1].name.clone());
        rest.truncate(TOPICS_MAX);
        rest
    }

    fn ask_for_configs(&mut self, port: &mut Port, source: &Source, known: Vec<Wanted>) -> Step {
        let count = self.queue.len().min(TOPICS_MAX);
        let wanted = Vec::from_iter(self.queue.drain(..count).chain(known));
        if wanted.is_empty() {
            return Step::Idle;
        }
        let resource = |one: &Wanted| DescribeConfigsResource {
            resource_type: ResourceKind::Topic.code(),
            resource_name: one.name.as_str().into(),
            configuration_keys: None,
            ..Default::default()
        };
        let resources = wanted.iter().map(resource).collect();
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        self.ask(port, source, &request, Step::Configs(wanted))
    }
}
