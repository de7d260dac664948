//! Delegation token requests get the responses of a Kafka 4.3.1 without a secret key.

use super::entry::{asking, prove};
use super::*;
use crate::auth::Principal;
use sordini_wire::message::create_delegation_token::*;
use sordini_wire::message::describe_delegation_token::*;
use sordini_wire::message::expire_delegation_token::*;
use sordini_wire::message::renew_delegation_token::*;

const DISABLED: i16 = 61;
const NOT_ALLOWED: i16 = 64;

fn alice(settings: &[(&str, &str)]) -> Rig {
    let mut rig = asking(settings);
    assert_eq!(prove(&mut rig, "alice", "wonder"), Some(0));
    rig
}

/// The error code, the timestamps, and the owner and requester in the response.
fn create(rig: &mut Rig, kind: Option<&str>, owner: &str, renewer: &str) -> (i16, i64, String) {
    let request = CreateDelegationTokenRequest {
        owner_principal_type: kind.map(Into::into),
        owner_principal_name: Some(owner.into()),
        renewers: vec![CreatableRenewers { principal_type: renewer.into(), ..Default::default() }],
        ..Default::default()
    };
    let r: CreateDelegationTokenResponse = rig.ask(&request, 3);
    assert_eq!([r.issue_timestamp_ms, r.expiry_timestamp_ms], [r.max_timestamp_ms; 2]);
    assert!(r.token_id.is_empty() && r.hmac.is_empty());
    let names = format!("{} by {}", r.principal_name, r.token_requester_principal_name);
    (r.error_code, r.max_timestamp_ms, names)
}

#[test]
fn the_error_depends_on_whether_the_client_has_authenticated() {
    let mut certified = Rig::new();
    certified.shard.sessions.get_mut(&CONN).expect("it is open").principal =
        Principal::user("CN=a");
    for (mut rig, name, code, timestamp) in [
        (Rig::new(), "ANONYMOUS", NOT_ALLOWED, -1),
        (alice(&[]), "alice", DISABLED, 0),
        (certified, "CN=a", DISABLED, 0),
    ] {
        assert_eq!(
            create(&mut rig, None, "", "User"),
            (code, timestamp, format!("{name} by {name}"))
        );
        let r: RenewDelegationTokenResponse = rig.ask(&RenewDelegationTokenRequest::default(), 2);
        assert_eq!((r.error_code, r.expiry_timestamp_ms), (code, timestamp));
        let r: ExpireDelegationTokenResponse = rig.ask(&ExpireDelegationTokenRequest::default(), 2);
        assert_eq!((r.error_code, r.expiry_timestamp_ms), (code, timestamp));
        let r: DescribeDelegationTokenResponse =
            rig.ask(&DescribeDelegationTokenRequest::default(), 3);
        assert_eq!((r.error_code, r.tokens.len()), (code, 0));
    }
}

#[test]
fn create_checks_the_connection_then_the_owner_then_the_renewers() {
    let user = Some("User");
    let response = create(&mut Rig::new(), user, "bob", "Group");
    assert_eq!(response, (NOT_ALLOWED, -1, "bob by ANONYMOUS".into()));
    let mut rig = alice(&[("authorizer.class.name", crate::acl::authorizer::CLASS)]);
    assert_eq!(create(&mut rig, user, "bob", "Group"), (65, -1, "bob by alice".into()));
    assert_eq!(create(&mut rig, user, "alice", "Group"), (67, -1, "alice by alice".into()));
    assert_eq!(create(&mut rig, user, "alice", "User"), (DISABLED, 0, "alice by alice".into()));
    assert_eq!(create(&mut rig, None, "bob", "User"), (-1, -1, "ANONYMOUS by ANONYMOUS".into()));
}
