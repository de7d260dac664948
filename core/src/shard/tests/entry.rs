//! Who has to say who he is: both ways of the protocol, what strangers may do, and how those end
//! whom nobody knows.

use super::{CONN, Rig, frame, opened};
use crate::auth::Principal;
use crate::auth::accounts::{Exchange, Mechanism, Verdict};
use crate::auth::scram::client::Client;
use crate::auth::scram::{Hash, ITERATIONS_MIN};
use crate::base::{ConnId, ListenerId};
use crate::config::broker::BrokerConfig;
use crate::limits::Limits;
use crate::seam::Event;
use crate::shard::Shard;
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::{StorageConfig, Wall};
use sordini_wire::message::alter_user_scram_credentials::*;
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::create_delegation_token::*;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

const FAILED: i16 = 58;
const ILLEGAL_STATE: i16 = 34;

/// A broker that asks everybody, and knows alice in the configuration. `CONN` is open.
pub(super) fn asking(more: &[(&str, &str)]) -> Rig {
    let line = "a.Module required user_alice=\"wonder\";";
    let keys = [
        ("listeners", "SASL_PLAINTEXT://:1"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("listener.name.sasl_plaintext.plain.sasl.jaas.config", line),
        ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", line),
    ];
    let pair = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
    let config = BrokerConfig::new(keys.iter().chain(more).map(pair).collect()).expect("keys");
    Rig::of(Shard::new(config, Limits::default(), StorageConfig::default(), [7; 32]))
}

impl Rig {
    fn choose(&mut self, mechanism: &str, version: i16) -> SaslHandshakeResponse {
        let request = SaslHandshakeRequest { mechanism: mechanism.into(), ..Default::default() };
        self.ask(&request, version)
    }

    fn say(&mut self, token: &str) -> SaslAuthenticateResponse {
        self.ask(&token_of(token), 1)
    }

    fn is_served(&mut self) -> bool {
        self.send(&MetadataRequest::default(), 9);
        self.answer::<MetadataResponse>(CONN, 9).is_some()
    }

    /// The principal of the connection.
    fn principal(&self) -> &Principal {
        &self.shard.sessions[&CONN].principal
    }
}

fn token_of(token: &str) -> SaslAuthenticateRequest {
    let auth_bytes = Bytes::copy_from_slice(token.as_bytes());
    SaslAuthenticateRequest { auth_bytes, ..Default::default() }
}

/// Proves a password; the code of the last answer.
pub(super) fn prove(rig: &mut Rig, user: &str, password: &str) -> Option<i16> {
    prove_as(rig, &Client::new(Hash::Sha256, user, password, "nonce"))
}

pub(super) fn prove_as(rig: &mut Rig, client: &Client<'_>) -> Option<i16> {
    assert_eq!(rig.choose("SCRAM-SHA-256", 1).error_code, 0);
    let challenge = rig.say(&client.greeting());
    assert_eq!(challenge.error_code, 0, "who is known does not show yet");
    let challenge = String::from_utf8(challenge.auth_bytes.to_vec()).expect("text");
    let (proof, expected) = client.prove(&challenge).expect("a challenge");
    rig.send(&token_of(&proof), 1);
    let answer: SaslAuthenticateResponse = rig.answer(CONN, 1)?;
    assert_eq!(answer.auth_bytes, expected, "the broker knows the password too");
    Some(answer.error_code)
}

#[test]
fn who_proves_a_password_is_served_in_his_name_and_nobody_before_that() {
    let mut rig = asking(&[]);
    let versions: ApiVersionsResponse = rig.ask(&ApiVersionsRequest::default(), 0);
    assert_eq!(versions.error_code, 0, "everybody may know the versions");
    assert_eq!(prove(&mut rig, "alice", "wonder"), Some(0));
    assert_eq!(rig.principal().to_string(), "User:alice");
    assert!(rig.is_served());
    assert_eq!(rig.say("").error_code, ILLEGAL_STATE, "he has said it already");

    let mut rig = asking(&[]);
    assert!(!rig.is_served());
    assert_eq!(rig.closed, [CONN]);
}

#[test]
fn an_empty_plain_password_never_logs_in() {
    let key = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
    let mut rig = asking(&[(key, "a.Module required user_alice=\"\";")]);
    rig.choose("PLAIN", 1);
    rig.send(&token_of("\0alice\0"), 1);
    rig.wait(100);
    let answer: SaslAuthenticateResponse = rig.answer(CONN, 1).expect("the verdict");
    assert_eq!(answer.error_code, FAILED);
}

#[test]
fn old_clients_say_it_without_a_header() {
    let mut rig = asking(&[]);
    assert_eq!(rig.choose("PLAIN", 0).error_code, 0);
    let token = b"\0alice\0wonder";
    let mut bytes = BytesMut::new();
    bytes.put_u32(token.len() as u32);
    bytes.put_slice(token);
    rig.turn(Event::Bytes { conn: CONN, bytes });
    let (_, answer) = rig.answers.pop_front().expect("an answer");
    assert!(answer.is_empty(), "PLAIN has nothing to answer");
    assert!(rig.is_served());
}

#[test]
fn whom_nobody_knows_is_told_so_later_and_nothing_else() {
    for token in ["\0alice\0Wonder", "\0bob\0wonder", "\0alice\0", "bob\0alice\0wonder", "x"] {
        let mut rig = asking(&[]);
        rig.choose("PLAIN", 1);
        rig.send(&token_of(token), 1);
        assert!(!rig.is_served() && rig.closed.is_empty(), "{token:?}: not yet");
        rig.wait(99);
        assert!(rig.closed.is_empty());
        rig.wait(1);
        let answer: SaslAuthenticateResponse = rig.answer(CONN, 1).expect("the verdict");
        assert_eq!((answer.error_code, rig.closed.as_slice()), (FAILED, &[CONN][..]));
        assert!(rig.answers.is_empty(), "{token:?}: somebody unknown was served");
    }
    let mut rig = asking(&[]);
    let refused = rig.choose("GSSAPI", 1);
    assert_eq!((refused.error_code, refused.mechanisms.len()), (33, 2));
    assert_eq!(rig.closed, [CONN]);
}

#[test]
fn a_stranger_may_send_little_and_is_owed_little() {
    let mut rig = asking(&[]);
    let mut long = BytesMut::new();
    long.put_u32(64 * 1024 + 1);
    rig.turn(Event::Bytes { conn: CONN, bytes: long });
    assert_eq!(rig.closed, [CONN]);

    let mut rig = asking(&[]);
    let all: BytesMut = (0..1000).flat_map(|_| frame(&ApiVersionsRequest::default(), 0)).collect();
    rig.turn(Event::Bytes { conn: CONN, bytes: all });
    let owed: usize = rig.answers.iter().map(|(_, answer)| answer.len()).sum();
    assert!((60_000..70_000).contains(&owed), "{owed} bytes wait for somebody unknown");
}

#[test]
fn users_of_the_metadata_log_are_known_until_they_are_removed() {
    let mut rig = asking(&[("delegation.token.secret.key", "key")]);
    assert_eq!(prove(&mut rig, "alice", "wonder"), Some(0));
    let salted_password = Hash::Sha256.salted("builder", b"salt", ITERATIONS_MIN).into();
    let upsertion = ScramCredentialUpsertion {
        name: "bob".into(),
        mechanism: 1,
        iterations: ITERATIONS_MIN as i32,
        salt: Bytes::from_static(b"salt"),
        salted_password,
        ..Default::default()
    };
    let request =
        AlterUserScramCredentialsRequest { upsertions: vec![upsertion], ..Default::default() };
    let answer: AlterUserScramCredentialsResponse = rig.ask(&request, 0);
    assert_eq!(answer.results[0].error_code, 0);
    assert_eq!(prove(&mut rig, "bob", "builder"), None, "nobody becomes somebody else");

    rig.turn(Event::Closed { conn: CONN, why: crate::seam::CloseReason::Peer });
    rig.turn(opened(CONN));
    assert_eq!(prove(&mut rig, "bob", "builder"), Some(0));
    let create_token = |rig: &mut Rig| {
        let request = CreateDelegationTokenRequest::default();
        rig.ask::<_, CreateDelegationTokenResponse>(&request, 3).error_code
    };
    assert_eq!(create_token(&mut rig), 0);
    let deletion =
        ScramCredentialDeletion { name: "bob".into(), mechanism: 1, ..Default::default() };
    let request =
        AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() };
    let answer: AlterUserScramCredentialsResponse = rig.ask(&request, 0);
    assert_eq!(answer.results[0].error_code, 0);
    assert_eq!(create_token(&mut rig), 64, "a deleted user must not regain access");
    rig.turn(Event::Closed { conn: CONN, why: crate::seam::CloseReason::Peer });
    rig.turn(opened(CONN));
    assert_eq!(prove(&mut rig, "bob", "builder"), None);
    assert_eq!(rig.shard.sessions.keys().copied().collect::<Vec<ConnId>>(), [CONN]);
}

#[test]
fn a_proof_that_holds_for_a_while_can_be_given_again() {
    let mut rig = asking(&[("connections.max.reauth.ms", "1000")]);
    rig.choose("PLAIN", 1);
    assert_eq!(rig.say("\0alice\0wonder").session_lifetime_ms, 1000);
    rig.wait(900);
    assert!(rig.is_served());
    rig.choose("PLAIN", 1);
    assert_eq!(rig.say("\0alice\0wonder").error_code, 0);
    rig.wait(900);
    assert!(rig.is_served(), "it holds for another second");
    rig.wait(100);
    assert!(!rig.is_served());
    assert_eq!(rig.closed, [CONN]);
}

#[test]
fn a_failed_login_is_logged_with_user_and_address_and_counted() {
    let mut rig = asking(&[]);
    assert_eq!(prove(&mut rig, "mallory", "guess"), None);
    let line = &rig.logged[0];
    assert!(line.contains("\"mallory\"") && line.contains("127.0.0.1"), "{line}");
    assert_eq!(rig.shard.refusals().failed_logins, 1);

    let mut rig = asking(&[]);
    rig.choose("SCRAM-SHA-256", 1);
    let client = Client::new(Hash::Sha256, "alice", "wonder", "nonce");
    let challenge = rig.say(&client.greeting()).auth_bytes;
    let (proof, _) = client.prove(std::str::from_utf8(&challenge).unwrap()).unwrap();
    rig.send(&token_of(&proof.replace(",r=", ",r=nonce")), 1);
    assert!(rig.logged[0].contains("librdkafka before 2.6.1"), "{:?}", rig.logged);
}

#[test]
fn each_mechanism_can_have_a_session_lifetime_of_its_own() {
    let lifetime = |mechanism: &str| {
        let key = format!("listener.name.sasl_plaintext.{mechanism}.connections.max.reauth.ms");
        let mut rig = asking(&[("connections.max.reauth.ms", "1000"), (&key, "500")]);
        rig.choose("PLAIN", 1);
        rig.say("\0alice\0wonder").session_lifetime_ms
    };
    assert_eq!([lifetime("plain"), lifetime("scram-sha-256")], [500, 1000]);
}

#[test]
fn a_storm_of_logins_is_spread_over_turns_in_the_order_of_arrival() {
    use crate::seam::{Machine, Mono, NetOp, Outbox};
    let mut rig = asking(&[]);
    let conns: Vec<ConnId> = (2..302).map(ConnId).collect();
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
    for &conn in &conns {
        rig.events([opened(conn), Event::Bytes { conn, bytes: frame(&handshake, 1) }]);
    }
    let bytes = frame(&token_of("\0alice\0wonder"), 1);
    let mut events =
        Vec::from_iter(conns.iter().map(|&conn| Event::Bytes { conn, bytes: bytes.clone() }));
    let mut turns = Vec::new();
    while !events.is_empty() {
        let mut out = Outbox::default();
        events.drain(..).for_each(|event| rig.shard.step(rig.now, event, &mut out));
        rig.shard.flush(rig.now, &mut out);
        let served =
            |op: &NetOp| if let NetOp::Send { conn, .. } = op { Some(*conn) } else { None };
        turns.push(Vec::from_iter(out.net.iter().filter_map(served)));
        events.extend(
            (turns.len() < 9 && rig.shard.deadline() == Some(Mono(0))).then_some(Event::Tick),
        );
    }
    assert_eq!(turns, Vec::from_iter(conns.chunks(128)));
    assert!(conns.iter().all(|conn| rig.shard.sessions[conn].entry.proof.is_some()));
}

#[test]
fn a_password_that_is_changed_after_the_challenge_no_longer_logs_in() {
    let mut rig = asking(&[]);
    assert_eq!(prove(&mut rig, "alice", "wonder"), Some(0));
    let [old, new] = ["old", "new"].map(|password| {
        let upsertions = vec![ScramCredentialUpsertion {
            name: "bob".into(),
            mechanism: 1,
            iterations: ITERATIONS_MIN as i32,
            salt: Bytes::from_static(b"salt"),
            salted_password: Hash::Sha256.salted(password, b"salt", ITERATIONS_MIN).into(),
            ..Default::default()
        }];
        let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
        let _: AlterUserScramCredentialsResponse = rig.ask(&request, 0);
        crate::metadata::Metadata::clone(rig.shard.node().metadata())
    });
    let (node, client) = (rig.shard.node(), Client::new(Hash::Sha256, "bob", "old", "nonce"));
    let listener = (ListenerId(0), node.config().sasl(ListenerId(0)).expect("it has SASL"));
    for (later, is_known) in [(&old, true), (&new, false)] {
        let mut accounts = node.accounts().clone();
        let mut exchange = Exchange::New(Mechanism::Scram(Hash::Sha256));
        accounts.judge(Wall(0), listener, &mut exchange, client.greeting().as_bytes(), &old);
        let Exchange::Challenged(challenge) = &exchange else { panic!("{exchange:?}") };
        let (proof, _) = client.prove(challenge.message()).expect("a challenge");
        let verdict = accounts.judge(Wall(0), listener, &mut exchange, proof.as_bytes(), later);
        assert_eq!(matches!(verdict, Verdict::Known { .. }), is_known);
    }
}
