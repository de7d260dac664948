//! The periodic look at a source: its topics and their configs, its ACLs, quotas and users.

use super::access_survey::AccessSurvey;
use super::entries::change_mirror;
use super::topics::{self, Wanted};
use crate::base::mirror::{Fence, Note};
use crate::metadata::{FeatureLevel, ResourceKind};
use crate::mirror::Env;
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Port, Source, error_text};
use crate::mirror::view::View;
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::primitive::Str;

/// The most topics whose configs one survey reads.
const TOPICS_MAX: usize = 500;
const NOTES_MAX: usize = 300;

/// What the source was last asked.
#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    Topics,
    Versions(View),
    Configs(Vec<Wanted>),
    Access(Vec<Wanted>),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Survey {
    step: Step,
    line: Line,
    locator: Locator,
    began: Mono,
    due: Mono,
    /// Whether a command waits for it, so that it runs even while the mirror is paused.
    is_wanted: bool,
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
}

impl Survey {
    /// Begins anew, and forgets what was found.
    pub fn restart(&mut self, port: &mut Port) {
        self.line.abandon(port);
        self.locator.abandon(port);
        self.access.abandon(port);
        *self = Survey { is_wanted: true, is_sordini: self.is_sordini, ..Survey::default() };
    }

    /// Whether it is recent enough for a cut-over. If not, the next one is due.
    pub fn want_fresh(&mut self, env: &Env<'_, '_>) -> bool {
        let knows_fence = self.is_sordini || self.access.has_asked_for_acls();
        // A slow source's survey is as recent as can be if it has just ended.
        let is_fresh = self.completed.is_some()
            && env.now().ms_since(self.ended) <= env.interval_ms(2)
            && self.problem.is_empty()
            && !self.has_more
            && knows_fence;
        self.access.is_fence_wanted = !is_fresh;
        if !is_fresh && matches!(self.step, Step::Idle) {
            (self.is_wanted, self.due) = (true, Mono::default());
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

    pub fn advance(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        let mut notes = Vec::new();
        let next = match &mut self.step {
            Step::Idle => return self.begin(env, source),
            Step::Topics => {
                self.locator.poll(env, source).map(|view| Ok(self.on_view(env, source, view?)))
            }
            Step::Versions(view) => self
                .line
                .poll_one(env)
                .map(|reply| (std::mem::take(view), reply))
                .map(|(view, reply)| self.on_versions(env, source, &view, &reply?, &mut notes)),
            Step::Configs(wanted) => {
                self.line.poll_one(env).map(|reply| (std::mem::take(wanted), reply)).map(
                    |(wanted, reply)| {
                        self.has_more =
                            topics::follow(env, source, wanted, &reply?, &mut notes, self.has_more);
                        Ok(Step::Idle)
                    },
                )
            }
            Step::Access(wanted) => (!self.access.advance(env, source))
                .then(|| std::mem::take(wanted))
                .map(|wanted| Ok(self.ask_for_configs(env, source, wanted, &mut notes))),
        };
        notes.truncate(NOTES_MAX.saturating_sub(self.notes[1].len()));
        self.notes[1].extend(notes);
        match next {
            None => {}
            Some(Ok(Step::Idle)) => self.complete(env),
            Some(Ok(step)) => self.step = step,
            Some(Err(why)) => self.fail(env, source, why),
        }
    }

    fn begin(&mut self, env: &mut Env<'_, '_>, source: &Source) {
        if (self.is_wanted || !source.mirror.is_paused) && env.is_due(self.due) {
            (self.began, self.is_wanted, self.step) = (env.now(), false, Step::Topics);
            self.locator.ask(env, source, Lane::Survey, None);
        }
    }

    fn complete(&mut self, env: &mut Env<'_, '_>) {
        (self.completed, self.ended, self.step) = (Some(self.began), env.now(), Step::Idle);
        self.problem.clear();
        self.due = env.after_interval(if self.has_more { 50 } else { 1 });
        if self.cursor.is_empty() {
            self.notes[0] = std::mem::take(&mut self.notes[1]);
        }
    }

    fn fail(&mut self, env: &mut Env<'_, '_>, source: &Source, why: String) {
        if !matches!(std::mem::take(&mut self.step), Step::Topics) {
            self.locator.distrust();
        }
        if self.problem.is_empty() {
            env.warn(&source.name, format!("the source cannot be used: {why}"));
        }
        (self.problem, self.due) = (why, env.after_interval(10));
    }

    fn ask(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        request: &impl Message,
        step: Step,
    ) -> Step {
        let address = self.locator.address(source);
        self.line.send(env, source, Lane::Survey, &address, request);
        step
    }

    fn on_view(&mut self, env: &mut Env<'_, '_>, source: &Source, view: View) -> Step {
        let id = view.cluster_id.clone();
        change_mirror(env, &source.name, |mirror| _ = mirror.cluster_id.get_or_insert(id));
        let request = ApiVersionsRequest {
            client_software_name: Str::of("sordini-mirror"),
            client_software_version: Str::of("1"),
            ..Default::default()
        };
        self.ask(env, source, &request, Step::Versions(view))
    }

    fn on_versions(
        &mut self,
        env: &mut Env<'_, '_>,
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
        let (wanted, address) =
            (topics::wanted(env, source, view, notes)?, self.locator.address(source));
        Ok(match self.access.begin(env, source, address, &wanted) {
            true => Step::Access(wanted),
            false => self.ask_for_configs(env, source, wanted, notes),
        })
    }

    fn ask_for_configs(
        &mut self,
        env: &mut Env<'_, '_>,
        source: &Source,
        mut wanted: Vec<Wanted>,
        notes: &mut Vec<Note>,
    ) -> Step {
        self.access.retain_cleared(env, source, &mut wanted, notes);
        // New topics and partitions come first. The others take turns.
        let (mut wanted, mut rest): (Vec<_>, Vec<_>) =
            wanted.into_iter().partition(|one| one.is_lacking);
        self.has_more = wanted.len() > TOPICS_MAX;
        wanted.truncate(TOPICS_MAX);
        rest.retain(|one| one.name > self.cursor);
        self.cursor =
            rest.get(TOPICS_MAX).map_or(String::new(), |_| rest[TOPICS_MAX - 1].name.clone());
        wanted.extend(rest.into_iter().take(TOPICS_MAX));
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
        self.ask(env, source, &request, Step::Configs(wanted))
    }
}
