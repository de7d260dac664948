//! OAUTHBEARER against a mock identity provider: how key sets are fetched, retried and rotated.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, path};
use crate::cluster::PROGRAM;
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{DEADLINE, until};
use crate::recordings::replays;
use crate::shell::scratch;
use crate::wire::Wire;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use sordini_client::{ClientConfig, Cluster, Connection, Credentials, Security};
use sordini_core::auth::accounts::Mechanism;
use sordini_wire::message::describe_acls::DescribeAclsRequest;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchTopic};
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// An HTTP server that gives the same response to every request, and accepts CONNECT.
struct Provider {
    addr: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    response: String,
    connections: usize,
    request_lines: Vec<String>,
}

impl Provider {
    fn start(response: String, tls: Option<Arc<ServerConfig>>) -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let state = Arc::new(Mutex::new(State { response, ..State::default() }));
        let provider = Provider { addr: listener.local_addr().unwrap(), state: state.clone() };
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                state.lock().unwrap().connections += 1;
                // The broker hangs up on responses and certificates that it refuses.
                let _ = match tls.clone().map(|tls| ServerConnection::new(tls).unwrap()) {
                    Some(tls) => respond(StreamOwned::new(tls, stream), &state),
                    None => respond(stream, &state),
                };
            }
        });
        provider
    }

    fn url(&self) -> String {
        format!("http://{}/keys", self.addr)
    }

    fn set(&self, response: String) {
        self.state.lock().unwrap().response = response;
    }

    fn connections(&self) -> usize {
        self.state.lock().unwrap().connections
    }

    /// Waits until one broker has been given the current response and has come back.
    fn fetched_again(&self) {
        let before = self.connections();
        until("two more fetches", || self.connections() >= before + 2);
    }
}

fn respond(mut stream: impl Read + Write, state: &Mutex<State>) -> io::Result<()> {
    let (mut head, mut byte) = (String::new(), [0]);
    while !head.ends_with("\r\n\r\n") {
        stream.read_exact(&mut byte)?;
        head.push(byte[0].into());
    }
    state.lock().unwrap().request_lines.extend(head.lines().next().map(str::to_owned));
    if head.starts_with("CONNECT ") {
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        return respond(stream, state);
    }
    let response = state.lock().unwrap().response.clone();
    stream.write_all(response.as_bytes())?;
    stream.flush()
}

fn ok(body: &str) -> String {
    let head = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked";
    format!("{head}\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n", body.len())
}

fn redirect(url: &str) -> String {
    format!(
        "HTTP/1.1 302 Found\r\nLocation: {url}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    )
}

/// Keys are made from their ids.
fn key(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).expect("32 bytes")
}

fn key_set(id: u8) -> String {
    let x = URL_SAFE_NO_PAD.encode(key(id).public_key());
    json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": x}]}).to_string()
}

/// A token of `user` that is signed by this key.
fn token(user: &str, id: u8) -> String {
    member_token(user, &[], id)
}

fn member_token(user: &str, groups: &[&str], id: u8) -> String {
    let claims = json!({"sub": user, "groups": groups, "aud": "kafka", "exp": 1_u64 << 33});
    let part = |json: Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let header = part(json!({"alg": "EdDSA", "kid": id.to_string()}));
    let signed = header + "." + &part(claims);
    let signature = URL_SAFE_NO_PAD.encode(key(id).sign(signed.as_bytes()));
    format!("{signed}.{signature}")
}

/// A connection that has logged in with a token signed by this key.
fn login(broker: &Broker, id: u8) -> Option<Wire> {
    let mut wire = Wire::connect(broker.addr, DEADLINE).expect("it listens");
    let handshake = SaslHandshakeRequest { mechanism: "OAUTHBEARER".into(), ..Default::default() };
    let _: SaslHandshakeResponse = wire.ask(&handshake, 1).expect("a response");
    let auth_bytes = format!("n,,\x01auth=Bearer {}\x01\x01", token("alice", id)).into();
    let request = SaslAuthenticateRequest { auth_bytes, ..Default::default() };
    let response: SaslAuthenticateResponse = wire.ask(&request, 1).expect("a response");
    (response.error_code == 0 && response.auth_bytes.is_empty()).then_some(wire)
}

fn start(data: &Path, url: &str, more: &[&str], variables: &[(&str, &str)]) -> Broker {
    let url = format!("sasl.oauthbearer.jwks.endpoint.url={url}");
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=100",
        AUTHORIZER,
        "super.users=User:alice",
        &url,
    ];
    let args = settings.iter().flat_map(|setting| ["--set", setting]);
    let args: Vec<&str> = args.chain(more.iter().copied()).collect();
    let mut command = Command::new(PROGRAM);
    command.env_clear().envs(variables.iter().copied());
    let has_listeners = more.iter().any(|arg| arg.starts_with("listeners="));
    let listen = if has_listeners { String::new() } else { reserve().to_string() };
    Broker::start_by(command, &listen, data, &args)
}

#[test]
fn an_http_request_with_a_token_has_the_acls_of_its_subject() {
    let (dir, provider) = (scratch(), Provider::start(ok(&key_set(1)), None));
    let broker = start(dir.path(), &provider.url(), &["--http", "127.0.0.1:0", "--http-rest"], &[]);
    let status = |line: &str, user: &str, key: u8| {
        let login = format!("Authorization: Bearer {}\r\n", token(user, key));
        crate::http::ask(broker.http.expect("a port"), line, &login, "").0
    };
    until("the key", || status("GET /state", "alice", 1) == 200);
    assert_eq!((status("GET /state", "bob", 1), status("GET /state", "alice", 2)), (403, 401));
    assert_eq!(
        (status("GET /topics/t", "alice", 1), status("GET /topics/t", "bob", 1)),
        (404, 403)
    );
}

#[test]
fn a_failed_fetch_is_retried_and_keeps_the_previous_keys() {
    let dir = scratch();
    let provider = Provider::start(ok("<html>maintenance</html>"), None);
    let refresh = ["--set", "sasl.oauthbearer.jwks.endpoint.refresh.ms=1000"];
    // With the default refresh of an hour, only a retry can fetch again.
    let patient = start(&dir.path().join("patient"), &provider.url(), &[], &[]);
    provider.fetched_again();
    assert!(login(&patient, 1).is_none());
    provider.set(ok(&key_set(1)));
    until("the first key", || login(&patient, 1).is_some());
    patient.stop();

    let broker = start(&dir.path().join("data"), &provider.url(), &refresh, &[]);
    until("the first key", || login(&broker, 1).is_some());
    for response in [
        ok("{}"),
        ok(&(key_set(2) + &" ".repeat(1 << 20))),
        ok(&key_set(2)).replace("200 OK", "503 Unavailable"),
        ok(&key_set(2)).replace("0\r\n\r\n", ""),
        redirect(&provider.url()),
    ] {
        provider.set(response);
        provider.fetched_again();
        assert!(login(&broker, 1).is_some(), "the previous key was dropped");
    }
    // Only the periodic refresh can notice that a known key was withdrawn.
    for id in [2, 3] {
        provider.set(ok(&key_set(id)));
        until("the key to be withdrawn", || login(&broker, id - 1).is_none());
        assert!(login(&broker, id).is_some());
    }
    broker.stop();
}

#[test]
fn unknown_keys_cause_few_fetches_and_cannot_suppress_a_rotation() {
    let dir = scratch();
    let (provider, began) = (Provider::start(ok(&key_set(1)), None), Instant::now());
    let recording = path(dir.path(), "recording");
    let broker = start(&dir.path().join("data"), &provider.url(), &["--record", &recording], &[]);
    until("the first key", || login(&broker, 1).is_some());
    for id in 100..150 {
        assert!(login(&broker, id).is_none());
    }
    until("an early fetch", || provider.connections() >= 2);
    provider.set(ok(&key_set(2)));
    // One attempt during the pause is enough: logins with the known key cause no fetch.
    let _ = login(&broker, 2);
    until("the rotation", || login(&broker, 1).is_none());
    assert!(login(&broker, 2).is_some());
    let fetches = provider.connections() as u64;
    assert!(fetches <= 2 + began.elapsed().as_secs() / 10, "{fetches} fetches");
    broker.stop();
    assert!(replays(Path::new(&recording)) > 50);
}

#[test]
fn keys_come_through_redirects_and_proxies() {
    let dir = scratch();
    let provider = Provider::start(ok(&key_set(1)), None);
    let front = Provider::start(redirect(&provider.url()), None);
    let proxy = Provider::start(ok(&key_set(2)), None);
    let proxy_url = format!("http://{}", proxy.addr);
    let variables = [("HTTP_PROXY", proxy_url.as_str())];
    let direct = start(&dir.path().join("direct"), &front.url(), &[], &variables);
    until("the key behind the redirect", || login(&direct, 1).is_some());
    assert_eq!(provider.state.lock().unwrap().request_lines[0], "GET /keys HTTP/1.1");
    assert_eq!(proxy.connections(), 0, "loopback addresses bypass the proxy");
    // Only the proxy sees this name.
    let proxied = start(&dir.path().join("proxied"), "http://id.invalid/keys", &[], &variables);
    until("the key behind the proxy", || login(&proxied, 2).is_some());
    assert!(proxy.state.lock().unwrap().request_lines[0].contains("id.invalid"));
}

#[test]
fn https_needs_a_trusted_certificate_and_never_falls_back_to_http() {
    let (dir, other) = (scratch(), scratch());
    make_certificates(dir.path());
    make_certificates(other.path());
    let certificate = CertificateDer::from_pem_file(dir.path().join("broker.crt")).unwrap();
    let key = PrivateKeyDer::from_pem_file(dir.path().join("broker.key")).unwrap();
    #[allow(deprecated)] // the only provider in this build is ring
    let tls = ServerConfig::builder().with_no_client_auth();
    let tls = Arc::new(tls.with_single_cert(vec![certificate], key).unwrap());
    let provider = Provider::start(ok(&key_set(1)), Some(tls));
    let url = format!("https://{}/keys", provider.addr);
    let stranger = path(other.path(), "authority.pem");
    let system = [("SSL_CERT_FILE", stranger.as_str())];
    let broker = start(&dir.path().join("untrusting"), &url, &[], &system);
    provider.fetched_again();
    assert!(login(&broker, 1).is_none());
    broker.stop();

    let plain = Provider::start(ok(&key_set(1)), None);
    provider.set(redirect(&plain.url()));
    let jaas = format!(
        "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
         OAuthBearerLoginModule required ssl.truststore.location=\"{}\";",
        path(dir.path(), "authority.pem")
    );
    let broker = start(&dir.path().join("data"), &url, &["--set", &jaas], &system);
    provider.fetched_again();
    assert!(login(&broker, 1).is_none() && plain.connections() == 0);
    // Simple servers end the body by closing, without a TLS close_notify.
    provider.set(format!("HTTP/1.0 200 OK\r\n\r\n{}", key_set(1)));
    until("the key", || login(&broker, 1).is_some());
    broker.stop();
}

#[test]
fn a_providers_self_signed_certificate_is_trusted_for_its_host_only() {
    let dir = scratch();
    let script = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
                  -subj /CN=localhost -keyout own.key -out own.crt";
    assert!(crate::configured::bash(dir.path(), script).status.success());
    let certificate = CertificateDer::from_pem_file(dir.path().join("own.crt")).unwrap();
    let key = PrivateKeyDer::from_pem_file(dir.path().join("own.key")).unwrap();
    #[allow(deprecated)] // the only provider in this build is ring
    let tls = ServerConfig::builder().with_no_client_auth();
    let tls = Arc::new(tls.with_single_cert(vec![certificate], key).unwrap());
    let provider = Provider::start(ok(&format!("\u{feff}{}", key_set(1))), Some(tls));
    let trusted = path(dir.path(), "own.crt");
    let start = |host: &str| {
        let url = format!("https://{host}:{}/keys", provider.addr.port());
        start(&dir.path().join(host), &url, &[], &[("SSL_CERT_FILE", &trusted)])
    };
    let unnamed = start("127.0.0.1");
    provider.fetched_again();
    assert!(login(&unnamed, 1).is_none());
    let named = start("localhost");
    until("the key", || login(&named, 1).is_some());
}

#[test]
fn keys_rotate_in_a_cluster_with_a_node_down() {
    let dir = scratch();
    let provider = Provider::start(ok(&key_set(1)), None);
    let layout = Layout::new(3);
    let [down, up @ ..] = together([1, 2, 3], |id| {
        let args = layout.membership(id);
        let args = args.each_ref().map(String::as_str);
        start(&dir.path().join(id.to_string()), &provider.url(), &args, &[])
    });
    until("the first key", || login(&down, 1).is_some());
    login(&down, 1).unwrap().create("t").expect("a topic");
    down.kill();
    provider.set(ok(&key_set(2)));
    for node in &up {
        until("the new key", || login(node, 2).is_some());
        assert_eq!(login(node, 2).unwrap().create("t").expect("it is served"), 1);
        assert!(login(node, 1).is_none());
    }
}

#[test]
fn a_connection_renews_its_groups_with_requests_in_flight() {
    let (dir, provider) = (scratch(), Provider::start(ok(&key_set(1)), None));
    let settings = "--set connections.max.reauth.ms=8000 --set super.users=Group:ops \
                    --set sasl.oauthbearer.groups.claim.name=groups";
    let settings = Vec::from_iter(settings.split(' '));
    let broker = start(&dir.path().join("data"), &provider.url(), &settings, &[]);
    until("the key", || login(&broker, 1).is_some());
    let file = path(dir.path(), "token");
    let keys = [
        ("security.protocol", "SASL_PLAINTEXT".to_owned()),
        ("sasl.mechanism", "OAUTHBEARER".to_owned()),
        ("sasl.oauthbearer.token.endpoint.url", format!("file://{file}")),
    ];
    let security = Security::from_properties(&keys.map(|(k, v)| (k.to_owned(), v)).into()).unwrap();
    std::fs::write(&file, member_token("bob", &["ops"], 1)).unwrap();
    let address = broker.addr.to_string().parse().unwrap();
    let mut link = Connection::open(&address, &security, DEADLINE).unwrap();
    let request = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    assert_eq!(link.call(&request).unwrap().error_code, 0);
    std::fs::write(&file, token("bob", 1)).unwrap();
    let mut in_flight = link.send(&request, 3).unwrap();
    until("the group to be gone", || {
        let oldest = std::mem::replace(&mut in_flight, link.send(&request, 3).unwrap());
        link.receive::<DescribeAclsRequest>(oldest).unwrap().error_code == 31
    });
}

#[test]
fn idle_partitions_of_a_fetch_session_are_authorized_again_for_other_groups() {
    let (dir, provider) = (scratch(), Provider::start(ok(&key_set(1)), None));
    let settings = "--topic t:1 --set super.users=Group:ops \
                    --set sasl.oauthbearer.groups.claim.name=groups";
    let broker = start(dir.path(), &provider.url(), &Vec::from_iter(settings.split(' ')), &[]);
    until("the key", || login(&broker, 1).is_some());
    let address = broker.addr.to_string().parse().unwrap();
    let fetch = |groups: &[&str], request: FetchRequest| {
        let token = Credentials::Token(member_token("bob", groups, 1));
        let security = Security::sasl(None, Mechanism::Bearer, token);
        let mut link = Connection::open(&address, &security, DEADLINE).unwrap();
        let handle = link.send(&request, 11).unwrap();
        link.receive::<FetchRequest>(handle).unwrap()
    };
    let partitions = vec![FetchPartition { partition_max_bytes: 1000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let first = FetchRequest { session_epoch: 0, topics, ..Default::default() };
    let session_id = fetch(&["ops"], first).session_id;
    let next = |session_epoch| FetchRequest { session_id, session_epoch, ..Default::default() };
    assert_eq!(fetch(&["ops"], next(1)).error_code, 0);
    assert_eq!(fetch(&["interns"], next(2)).responses[0].partitions[0].error_code, 29);
}

#[test]
fn http_users_have_their_groups_if_any_listener_reads_them() {
    let (dir, provider) = (scratch(), Provider::start(ok(&key_set(1)), None));
    let settings = format!(
        "--http 127.0.0.1:0 --set super.users=Group:ops --set listeners=A://{},B://{} \
         --set listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT \
         --set listener.name.b.oauthbearer.sasl.oauthbearer.groups.claim.name=groups",
        reserve(),
        reserve()
    );
    let broker = start(dir.path(), &provider.url(), &Vec::from_iter(settings.split(' ')), &[]);
    until("the key", || login(&broker, 1).is_some());
    let status = |groups: &[&str]| {
        let login = format!("Authorization: Bearer {}\r\n", member_token("bob", groups, 1));
        crate::http::ask(broker.http.expect("a port"), "GET /state", &login, "").0
    };
    until("the group", || status(&["ops"]) == 200);
    assert_eq!(status(&["a"; 257]), 401);
}

#[test]
fn a_silent_bootstrap_broker_is_not_waited_for() {
    let dir = scratch();
    let (silent, broker) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), Broker::start(dir.path(), &[]));
    let both = format!("{},{}", silent.local_addr().unwrap(), broker.addr).parse().unwrap();
    Cluster::connect(&both, ClientConfig { timeout: 2 * DEADLINE, ..Default::default() }).unwrap();
    // An attempt that had timed out would have closed its connection.
    let (mut first, _) = silent.accept().unwrap();
    first.set_read_timeout(Some(Duration::from_millis(10))).unwrap();
    assert_eq!(first.read_to_end(&mut Vec::new()).unwrap_err().kind(), io::ErrorKind::WouldBlock);
}
