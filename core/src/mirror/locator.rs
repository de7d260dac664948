//! Gets a [`View`] of a source that does not depend on one broker.
//!
//! A Kafka broker that has lost its controller keeps serving its last metadata, and the partitions
//! that it led. So one broker's response is checked against those of some others, the *witnesses*.

use super::port::{Lane, Line, Port, Source};
use super::view::View;
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

/// One request, on its way to a broker and then to the witnesses.
#[derive(Clone, Debug)]
struct Inquiry {
    lane: Lane,
    request: MetadataRequest,
    /// With their brokers' addresses.
    views: Vec<(String, View)>,
    witnesses: Vec<String>,
    /// The witnesses whose responses are due, and until when.
    awaited: Vec<String>,
    until: Mono,
}

/// Asks for views, and keeps to one broker until that fails or is out of date.
#[derive(Clone, Debug, Default)]
pub(super) struct Locator {
    line: Line,
    inquiry: Option<Inquiry>,
    /// By address. A call outlives its inquiry, so that a silent witness has only one at a time.
    calls: BTreeMap<String, Line>,
    /// The bootstrap addresses, and the brokers that they have led to.
    known: (String, Vec<String>),
    turn: usize,
}

impl Locator {
    pub fn is_idle(&self) -> bool {
        self.inquiry.is_none()
    }

    fn addresses<'a>(&'a self, source: &'a Source) -> Vec<&'a str> {
        let learned = self.known.1.iter().filter(|_| self.known.0 == source.mirror.source);
        source.mirror.source.split(',').chain(learned.map(String::as_str)).collect()
    }

    /// The broker for requests that any can serve.
    pub fn address(&self, source: &Source) -> String {
        let all = self.addresses(source);
        all[self.turn % all.len()].to_owned()
    }

    /// Uses another broker from now on.
    pub fn distrust(&mut self) {
        self.turn += 1;
    }

    pub fn abandon(&mut self, port: &mut Port) {
        self.inquiry = None;
        self.line.abandon(port);
        std::mem::take(&mut self.calls).values_mut().for_each(|line| line.abandon(port));
    }

    /// Asks about these topics, or about all.
    pub fn ask(
        &mut self,
        port: &mut Port,
        source: &Source,
        lane: Lane,
        topics: Option<Vec<String>>,
    ) {
        let topic =
            |name: String| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        let request = MetadataRequest {
            topics: topics.map(|names| names.into_iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let address = self.address(source);
        self.line.send(port, source, lane, &address, &request);
        let (views, witnesses, awaited, until) = Default::default();
        self.inquiry = Some(Inquiry { lane, request, views, witnesses, awaited, until });
    }

    /// The view, if it is one of the mirror's source cluster.
    pub fn poll(&mut self, port: &mut Port, source: &Source) -> Option<Result<View, String>> {
        if !self.line.is_idle() {
            let view = self.line.poll_one(port)?.map(View::of);
            match view.and_then(|view| checked(port, source, &self.address(source), view)) {
                Ok(view) => self.ask_witnesses(port, source, view),
                Err(why) => {
                    self.inquiry = None;
                    self.distrust();
                    return Some(Err(why));
                }
            }
        }
        let Inquiry { views, awaited, until, .. } = self.inquiry.as_mut()?;
        awaited.retain(|address| {
            let line = self.calls.get_mut(address).expect("a witness was asked");
            let Some(reply) = line.poll_one(port) else { return true };
            let view = reply.map(View::of).ok().filter(|v| v.cluster_id == views[0].1.cluster_id);
            views.extend(view.map(|view| (address.clone(), view)));
            false
        });
        if !awaited.is_empty() && !port.is_due(*until) {
            return None;
        }
        let Inquiry { views, witnesses, .. } = self.inquiry.take()?;
        let (best, mut view) = View::merge(views, &witnesses);
        view.asked = self.line.sent;
        let bootstrap = &source.mirror.source;
        let is_new = |address: &&String| bootstrap.split(',').all(|one| one != *address);
        self.known = (bootstrap.clone(), view.brokers.values().filter(is_new).cloned().collect());
        self.turn = self.addresses(source).iter().position(|one| *one == best).unwrap_or(self.turn);
        Some(Ok(view))
    }

    fn ask_witnesses(&mut self, port: &mut Port, source: &Source, view: View) {
        let mut inquiry = self.inquiry.take().expect("a broker was asked");
        // Each takes a connection.
        let count = match inquiry.lane {
            Lane::Cutover => usize::MAX,
            Lane::Leaders => 4,
            _ => 2,
        };
        let first = self.address(source);
        // A bootstrap address can be an alias of one of the witnesses.
        let count = count.saturating_add(usize::from(!view.lists(&first)));
        let listed = view.brokers.values().map(String::as_str).filter(|one| *one != first);
        // Neighbouring IDs may share a rack.
        let spread = listed.step_by((view.brokers.len() / count).max(1));
        self.calls.retain(|_, line| line.poll::<MetadataResponse>(port).is_none());
        for address in spread.chain(self.addresses(source)) {
            let is_new = address != first && inquiry.witnesses.iter().all(|one| one != address);
            if is_new && inquiry.witnesses.len() < count && mutant!(W09, true, false) {
                inquiry.witnesses.push(address.into());
            }
        }
        for address in &inquiry.witnesses {
            let line = self.calls.entry(address.clone()).or_default();
            if line.is_idle() {
                line.send(port, source, inquiry.lane, address, &inquiry.request);
                inquiry.awaited.push(address.clone());
            }
        }
        let round_trip_ms =
            port.now().ms_since(self.line.sent).min(port.timing.request_timeout_ms / 2);
        inquiry.until = port.now().after_ms(port.timing.witness_wait_ms + 2 * round_trip_ms);
        inquiry.views.push((first, view));
        self.inquiry = Some(inquiry);
    }
}

fn checked(port: &Port, source: &Source, address: &str, view: View) -> Result<View, String> {
    let found = view.cluster_id.as_str();
    match source.mirror.cluster_id.as_deref() {
        _ if found.is_empty() => Err(format!("{address} has no cluster ID yet")),
        _ if port.cluster_id.as_deref() == Some(found) => Err(format!(
            "{address} has this cluster's own ID. Correct the address with `sordini mirror update \
             --source`"
        )),
        Some(known) if known != found => Err(format!(
            "{address} belongs to the cluster {found}, but the source is {known}. Correct the \
             address with `sordini mirror update --source`, or create another mirror"
        )),
        _ => Ok(view),
    }
}
