//! Runs the example of docs/security.md in which a cluster has one self-signed certificate.

use super::secured::session;
use super::{blocks, read, section};

#[test]
fn three_nodes_with_one_self_signed_certificate_serve_with_one_node_down() {
    let page = read("docs/security.md");
    let (_dir, out, _) = session(&blocks(section(&page, "Self-signed"), "sh").concat());
    assert!(out.ends_with("\nhello\n"), "{out}");
}
