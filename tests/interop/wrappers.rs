//! The Python, npm and Go packages, from the source tree with the binary of this build.
//!
//! `package/check-clients.sh` tests them as they are installed.

use crate::clients::{installed, python};
use crate::shell::root;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

/// Runs a program that can find both packages, and returns its output. It must succeed.
fn run(command: &mut Command, directory: &Path) -> String {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let path = [installed("venv/bin")].into_iter().chain(std::env::split_paths(&inherited));
    let modules = ["clients/python", "tests/clients/python"].map(|path| root().join(path));
    let done = command
        .current_dir(directory)
        .env_remove("SORDINI_TEST_API")
        .env("SORDINI_BINARY", env!("CARGO_BIN_EXE_sordini"))
        .env("PATH", std::env::join_paths(path).expect("a path"))
        .env("PYTHONPATH", std::env::join_paths(modules).expect("a path"))
        .env("PYTEST_PLUGINS", "sordini.pytest_plugin")
        .env("NODE_PATH", installed("node/node_modules"))
        .output()
        .expect("it starts");
    let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert!(done.status.success(), "{output}");
    output
}

fn first_example(language: &str, project: &Path) {
    run(Command::new(root().join("tests/clients/first_example.sh")).arg(language), project);
}

#[test]
fn the_python_package_passes_its_tests() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let mut pytest = Command::new(python());
    pytest.args(["-m", "pytest", "-p", "no:cacheprovider", "--sordini-output=failures"]);
    run(pytest.arg(root().join("tests/clients/python")), scratch.path());
}

#[test]
fn the_first_python_example_passes_and_fails_without_its_safeguard() {
    first_example("python", tempfile::tempdir().expect("a scratch directory").path());
}

#[test]
fn the_npm_package_passes_its_tests() {
    let mut node = Command::new("node");
    let output =
        run(node.args(["--test", "--test-reporter=tap"]), &root().join("tests/clients/node"));
    assert!(output.contains("\n# pass ") && !output.contains("\n# pass 0\n"), "{output}");
}

#[test]
fn the_first_node_example_passes_and_fails_without_its_safeguard() {
    let project = tempfile::tempdir().expect("a scratch directory");
    let modules = project.path().join("node_modules");
    std::fs::create_dir(&modules).expect("created");
    symlink(root().join("clients/node"), modules.join("sordini")).expect("linked");
    symlink(installed("node/node_modules/kafkajs"), modules.join("kafkajs")).expect("linked");
    first_example("node", project.path());
}

#[test]
fn the_go_package_passes_its_tests() {
    let output =
        run(Command::new("go").args(["test", "-count=1", "-v"]), &root().join("clients/go"));
    assert!(output.contains("--- PASS"), "{output}");
}

#[test]
fn the_npm_package_and_its_manual_have_the_version_of_the_binary() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).expect(path);
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("clients/node/package.json").contains(&format!("\"version\": \"{version}\"")));
    assert!(read("docs/test-node.md").contains(&format!("sordini-{version}.tgz")));
}
