//! Delegation tokens. Without a secret key, requests get the responses of Kafka 4.3.1.

use super::entry::{asking, prove, prove_as};
use super::*;
use crate::acl::{Kind, Operation};
use crate::auth::Principal;
use crate::auth::scram::{Hash, client::Client};
use base64::Engine;
use sordini_wire::message::create_acls::*;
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

const KEY: [(&str, &str); 2] =
    [("delegation.token.secret.key", "key"), ("delegation.token.expiry.time.ms", "10000")];

fn issue(rig: &mut Rig) -> CreateDelegationTokenResponse {
    let request = CreateDelegationTokenRequest { max_lifetime_ms: 15_000, ..Default::default() };
    let token: CreateDelegationTokenResponse = rig.ask(&request, 3);
    assert_eq!((token.error_code, token.hmac.len()), (0, 64));
    token
}

/// Logs in on a new connection, and returns whether that succeeds.
fn log_in(rig: &mut Rig, token: Option<&CreateDelegationTokenResponse>) -> bool {
    rig.turn(Event::Closed { conn: CONN, why: CloseReason::Shutdown });
    rig.turn(opened(CONN));
    let Some(token) = token else { return prove(rig, "alice", "wonder") == Some(0) };
    let password = base64::engine::general_purpose::STANDARD.encode(&token.hmac);
    let client = Client::new(Hash::Sha256, &token.token_id, &password, "nonce").with_token();
    let is_in = prove_as(rig, &client) == Some(0);
    rig.wait(100);
    rig.answers.clear();
    is_in
}

fn renew(rig: &mut Rig, hmac: &Bytes) -> RenewDelegationTokenResponse {
    rig.ask(&RenewDelegationTokenRequest { hmac: hmac.clone(), ..Default::default() }, 2)
}

#[test]
fn a_token_stands_for_its_owner_but_cannot_extend_itself() {
    let rig = &mut alice(&KEY);
    let token = issue(rig);
    let all = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
    assert_eq!(rig.ask::<_, DescribeDelegationTokenResponse>(&all, 1).tokens[0].hmac, token.hmac);
    assert!(!rig.shard.node().metadata().save().windows(64).any(|bytes| bytes == token.hmac));
    assert!(log_in(rig, Some(&token)));
    assert_eq!(rig.shard.sessions[&CONN].principal, Principal::user("alice"));
    assert_eq!(create(rig, None, "", "User").0, NOT_ALLOWED);
    assert_eq!(renew(rig, &token.hmac).error_code, NOT_ALLOWED);
    assert_eq!(rig.ask::<_, DescribeDelegationTokenResponse>(&all, 3).error_code, NOT_ALLOWED);
    let forged = CreateDelegationTokenResponse { hmac: vec![0; 64].into(), ..token };
    assert!(!log_in(rig, Some(&forged)));
}

#[test]
fn a_renewed_key_ends_the_earlier_tokens_and_signs_new_ones() {
    let rig = &mut alice(&KEY);
    let old = issue(rig);
    let mut given = rig.shard.node().config().given.clone();
    given.insert(KEY[0].0.into(), "another".into());
    let config = crate::config::broker::BrokerConfig::new(given).unwrap();
    rig.turn(Event::Secrets(Box::new(crate::auth::renewal::Renewal::new(&config, [0; 32]))));
    let new = issue(rig);
    assert_eq!([Some(&old), Some(&new), None].map(|token| log_in(rig, token)), [false, true, true]);
}

#[test]
fn a_token_ends_at_its_time_or_when_it_is_revoked() {
    let rig = &mut alice(&KEY);
    let [renewed, forgotten, revoked] = [issue(rig), issue(rig), issue(rig)];
    let hmac = revoked.hmac.clone();
    let revoke =
        ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: -1, ..Default::default() };
    rig.shard.sessions.get_mut(&CONN).expect("open").principal = Principal::user("bob");
    assert_eq!(rig.ask::<_, ExpireDelegationTokenResponse>(&revoke, 2).error_code, 63);
    assert!(log_in(rig, None));
    assert_eq!(rig.ask::<_, ExpireDelegationTokenResponse>(&revoke, 2).error_code, 0);
    assert_eq!(renew(rig, &revoked.hmac).error_code, 62);
    rig.wait(9000);
    assert_eq!(renew(rig, &renewed.hmac).expiry_timestamp_ms, renewed.max_timestamp_ms);
    rig.wait(2000);
    assert_eq!(renew(rig, &forgotten.hmac).error_code, 66);
    assert_eq!(
        [&renewed, &forgotten, &revoked].map(|t| log_in(rig, Some(t))),
        [true, false, false]
    );
    rig.wait(4000);
    assert!(!log_in(rig, Some(&renewed)) && log_in(rig, None));
    issue(rig);
    assert_eq!(rig.shard.node().metadata().tokens().len(), 1);
}

/// A broker that allows whatever no ACL speaks of, with the super user `root`.
fn permissive() -> Rig {
    let authorizer = [
        ("authorizer.class.name", crate::acl::authorizer::CLASS),
        ("allow.everyone.if.no.acl.found", "true"),
        ("super.users", "User:root"),
    ];
    alice(&[&KEY[..], &authorizer].concat())
}

fn be(rig: &mut Rig, user: &'static str) {
    rig.shard.sessions.get_mut(&CONN).expect("open").principal = Principal::user(user);
}

#[test]
fn a_super_user_can_revoke_any_token() {
    let rig = &mut permissive();
    let token = issue(rig);
    let hmac = token.hmac.clone();
    let revoke =
        ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: -1, ..Default::default() };
    be(rig, "bob");
    assert_eq!(rig.ask::<_, ExpireDelegationTokenResponse>(&revoke, 2).error_code, 63);
    be(rig, "root");
    assert_eq!(renew(rig, &token.hmac).error_code, 63);
    assert_eq!(rig.ask::<_, ExpireDelegationTokenResponse>(&revoke, 2).error_code, 0);
    assert!(!log_in(rig, Some(&token)));
}

#[test]
fn creating_or_seeing_a_super_users_token_takes_an_acl() {
    let rig = &mut permissive();
    let create_for = |rig: &mut Rig, owner: &'static str| {
        let request = CreateDelegationTokenRequest {
            owner_principal_type: Some("User".into()),
            owner_principal_name: Some(owner.into()),
            ..Default::default()
        };
        rig.ask::<_, CreateDelegationTokenResponse>(&request, 3).error_code
    };
    assert_eq!([create_for(rig, "bob"), create_for(rig, "root")], [0, 65]);
    be(rig, "root");
    issue(rig);
    be(rig, "carol");
    let all = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
    let seen = rig.ask::<_, DescribeDelegationTokenResponse>(&all, 3).tokens;
    assert_eq!(seen.iter().map(|token| &*token.principal_name).collect::<Vec<_>>(), ["bob"]);

    let creations = vec![AclCreation {
        resource_type: Kind::User as i8,
        resource_name: "User:root".into(),
        resource_pattern_type: 3,
        principal: "User:carol".into(),
        host: "*".into(),
        operation: Operation::CreateTokens as i8,
        permission_type: 3,
        ..Default::default()
    }];
    let request = CreateAclsRequest { creations, ..Default::default() };
    assert_eq!(rig.ask::<_, CreateAclsResponse>(&request, 3).results[0].error_code, 0);
    assert_eq!(create_for(rig, "root"), 0);
}
