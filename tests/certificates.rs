//! Certificates and configuration files, made as docs/security.md describes.

use crate::shell::root;
use std::path::Path;
use std::process::Command;

/// Has the broker look at rights.
pub const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// A block of the manual's page about this, counted from 1.
pub fn block(language: &str, number: usize) -> String {
    let page = std::fs::read_to_string(root().join("docs/security.md")).expect("the page");
    let begin = format!("```{language}\n");
    let block = page.split(&begin).nth(number).and_then(|rest| rest.split("```").next());
    block.expect("a block").to_owned()
}

/// Does in a folder what the manual says about certificates.
pub fn make_certificates(dir: &Path) {
    let done = Command::new("bash").current_dir(dir).args(["-ec", &block("sh", 1)]).output();
    let done = done.expect("bash runs");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

/// The path of a file in a folder, as text.
pub fn path(dir: &Path, name: &str) -> String {
    dir.join(name).to_str().expect("UTF-8").to_owned()
}

/// Writes a configuration file of the manual, with its files where they are.
pub fn write_config(dir: &Path, name: &str, number: usize) -> String {
    let mut text = block("properties", number);
    for file in ["broker.pem", "authority.pem"] {
        text = text.replace(file, &path(dir, file));
    }
    std::fs::write(dir.join(name), text).expect("written");
    path(dir, name)
}
