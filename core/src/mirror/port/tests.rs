use super::*;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::offset_fetch::*;

fn source(password: &'static str) -> Source {
    let credentials = Some(Hidden(password.into()));
    Source { name: "m".into(), mirror: Mirror::default(), credentials }
}

impl Port {
    /// Completes all calls, as the adapter does for a broker with these versions.
    pub(in crate::mirror) fn serve(
        &mut self,
        (min, max): (i16, i16),
        mut respond: impl FnMut(&SourceCall) -> SourceResult,
    ) {
        while let Some(SourceOp { id, request: SourceRequest::Call(call) }) = self.unsent.pop() {
            let result = match (min..=max).contains(&call.version) {
                true => respond(&call),
                false => SourceResult::Unsupported { min, max },
            };
            self.complete(self.now(), SourceCompletion::new(id, result));
        }
    }

    pub(in crate::mirror) fn pass_ms(&mut self, ms: u64) {
        self.clock.mono = self.now().after_ms(ms);
    }
}

fn response(call: &SourceCall, message: &impl Message) -> SourceResult {
    SourceResult::Response { body: message.to_bytes(call.version), is_first: false }
}

#[test]
fn a_request_takes_the_highest_common_version() {
    for (served, expected) in [
        ((0, 13), Ok(12)),
        ((0, 9), Ok(9)),
        ((0, 5), Ok(5)),
        ((0, 3), Err("Kafka 2.4 or later")),
        ((13, 14), Err("Upgrade Sordini")),
        ((0, -1), Err("does not serve")),
    ] {
        let (mut port, mut line) = (Port::default(), Line::default());
        line.send(&mut port, &source(""), Lane::Survey, "a:1", &MetadataRequest::default());
        port.serve(served, |call| {
            assert_eq!(call.body, MetadataRequest::default().to_bytes(call.version));
            let controller_id = call.version.into();
            response(call, &MetadataResponse { controller_id, ..Default::default() })
        });
        match (line.poll_one::<MetadataResponse>(&mut port).unwrap(), expected) {
            (Ok(found), Ok(version)) => assert_eq!(found.controller_id, version),
            (Err(why), Err(part)) => assert!(is_unsupported(&why) && why.contains(part), "{why}"),
            other => panic!("{served:?}: {other:?}"),
        }
    }
}

#[test]
fn an_old_broker_is_asked_for_each_group_and_one_failure_fails_all() {
    let group = |id: &str| OffsetFetchRequestGroup { group_id: id.into(), ..Default::default() };
    for (ids, expected) in [(["0", "16"], Some(vec![0, 16])), (["0", "lost"], None)] {
        let (mut port, mut line) = (Port::default(), Line::default());
        let request = OffsetFetchRequest { groups: ids.map(group).into(), ..Default::default() };
        line.send(&mut port, &source(""), Lane::Offsets, "a:1", &request);
        port.serve((0, 6), |call| {
            let asked: OffsetFetchRequest = exchange::read(call.body.clone(), 6).unwrap();
            match asked.group_id.parse::<i16>() {
                Ok(error_code) => {
                    response(call, &OffsetFetchResponse { error_code, ..Default::default() })
                }
                Err(_) => SourceResult::Failed("reset".into()),
            }
        });
        let found = line.poll_one::<OffsetFetchResponse>(&mut port).unwrap().ok();
        let codes = found.map(|all| Vec::from_iter(all.groups.iter().map(|one| one.error_code)));
        assert_eq!(codes, expected);
    }
}

#[test]
fn rejected_logins_back_off_but_spare_open_connections_and_new_credentials() {
    let mut port = Port::default();
    let is_sent = |port: &mut Port, password: &'static str, lane: Lane| {
        Line::default().send(port, &source(password), lane, "a:1", &MetadataRequest::default());
        let is_sent = !port.unsent.is_empty();
        port.serve((0, 9), |call| match lane {
            Lane::Fetch => response(call, &MetadataResponse::default()),
            _ => SourceResult::Rejected("wrong password".into()),
        });
        is_sent
    };
    let mut seconds = Vec::new();
    for second in 0..100 {
        assert!(is_sent(&mut port, "old", Lane::Fetch));
        for lane in [Lane::Survey, Lane::Offsets] {
            seconds.extend(is_sent(&mut port, "old", lane).then_some(second));
        }
        port.pass_ms(1000);
    }
    assert_eq!(seconds, [0, 1, 3, 7, 15, 31, 61, 91]);
    assert!(is_sent(&mut port, "new", Lane::Survey));
}
