//! Settings that were written for Kafka or its clients work, or the output says why not.

use crate::certificates::{make_certificates, path};
use crate::configured::{Node, command};
use crate::shell::{scratch, sordini, text};
use std::fs;

#[test]
fn a_clients_key_is_harmless_unless_no_listener_has_its_protection() {
    let dir = scratch();
    make_certificates(dir.path());
    let (file, keystore) = (path(dir.path(), "config"), path(dir.path(), "broker.pem"));
    for (listener, line, fate) in [
        ("SSL", "security.protocol=SSL", "warning"),
        ("SSL", "ssl.ca.location=ca.pem", "warning"),
        ("SASL_SSL", "sasl.password=xyzzy", "warning"),
        ("PLAINTEXT", "security.protocol=plaintext", "warning"),
        ("PLAINTEXT", "producer.security.protocol=SASL_SSL", "warning"),
        ("PLAINTEXT", "consumer.ssl.truststore.password=xyzzy", "warning"),
        ("PLAINTEXT", "security.protocol=SSL", "refused"),
        ("SSL", "security.protocol=SASL_SSL", "refused"),
        ("SSL", "security.protocol=TLS", "refused"),
        ("SSL", "sasl.password=xyzzy", "refused"),
        ("SSL", "client.ssl.client.auth=required", "refused"),
    ] {
        let keys = format!("ssl.keystore.location={keystore}\nsasl.enabled.mechanisms=PLAIN");
        fs::write(&file, format!("listeners={listener}://127.0.0.1:0\n{keys}\n{line}")).unwrap();
        let done = sordini(["config", "check", &file, "--skip-unknown"], "");
        let (said, key) = (text(&done.stdout), line.split('=').next().unwrap());
        let is_row = |row: &str| row.split_whitespace().take(2).eq([key, fate]);
        assert!(said.lines().any(is_row) && !said.contains("xyzzy"), "{listener} {line}: {said}");
        assert_eq!(done.status.success(), fate == "warning", "{listener} {line}: {said}");
    }
}

#[test]
fn files_of_librdkafka_and_secrets_of_any_editor_work() {
    let scratch = scratch();
    let dir = scratch.path();
    make_certificates(dir);
    let hashed = "mkdir cas; cp authority.pem cas; openssl rehash cas";
    assert!(crate::configured::bash(dir, hashed).status.success());
    fs::write(dir.join("password"), "\u{feff}a\\\\ub\r\n").unwrap();
    let provider = "org.apache.kafka.common.config.provider";
    let config = format!(
        "\u{feff}listeners=SASL_SSL://127.0.0.1:0\rssl.keystore.location=broker.pem\r\
         ssl.truststore.location=authority.pem\rlistener.name.sasl_ssl.ssl.client.auth=Required\r\
         config.providers=dir,env\rconfig.providers.dir.class={provider}.DirectoryConfigProvider\r\
         config.providers.env.class={provider}.EnvVarConfigProvider\r\
         config.providers.env.param.allowlist.pattern=[\\\\w-.]+_\\\\p{{Upper}}+\r\
         sasl.enabled.mechanisms=${{env:THE_MECHANISM}}\r\
         listener.name.sasl_ssl.plain.sasl.jaas.config=Plain Required /* billing */ \\\r\
         user_app=\"${{dir:.:password}}\"; // rotated\r"
    );
    let mut node = Node::launch_with(dir, "node", &config, |it| it.env("THE_MECHANISM", "PLAIN"));
    let at = node.ready()[0].to_string();
    let file = "# for kcat\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=app\n\
        sasl.password=a\\ub\nssl.ca.location=DIR/authority.pem\nssl.key.location=DIR/broker.key\n\
        ssl.certificate.location=DIR/broker.crt\nsession.timeout.ms=45000\n";
    let health = |file: &str, options: &str| {
        let done = command(dir, file, &at, &format!("health{options}"), "");
        (done.status.success(), text(&done.stderr))
    };
    for file in [
        file.to_owned(),
        file.replace('\n', "\r"),
        format!("\u{feff}{}", file.replace('\n', "\r\n")),
        file.replace("authority.pem", "cas"),
    ] {
        assert_eq!(health(&file, ""), (true, String::new()), "{file}");
    }
    assert!(health(file, " -X sasl.password=other").1.contains("invalid username or password"));
    let (works, said) = health(&format!("{file}ssl.crl.location=revoked.pem"), "");
    assert!(works && said.contains("have no effect: ssl.crl.location"), "{said}");
}

#[test]
fn options_and_variables_without_effect_are_named() {
    let dir = scratch();
    let mut node =
        Node::launch_with(dir.path(), "node", "listeners=PLAINTEXT://127.0.0.1:0", |it| {
            it.args(["--record-bytes", "1000"]).env("SORDINI_HTTP_TOKEN", "xyzzy");
            it.env("SORDINI_HTTP_WRITES", "true").env("SORDINI_HTTP_SERVICE_PORT", "80")
        });
    node.ready();
    let log = node.log();
    for name in ["--record-bytes", "SORDINI_HTTP_TOKEN", "SORDINI_HTTP_WRITES"] {
        assert!(log.contains(&format!("{name} has no effect")), "{log}");
    }
    assert!(!log.contains("xyzzy") && !log.contains("SERVICE_PORT"), "{log}");
}
