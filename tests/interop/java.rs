//! The Java package of the test broker: its own JUnit tests, its manual and its example.
//!
//! Maven would take most of the time, so this uses javac and JUnit's launcher.
//! `clients/java/check-install.sh` covers the jar.

use crate::clients::installed;
use crate::shell::root;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// These JVMs run for seconds, so the optimising compiler and GC threads would only cost time.
const QUICK_JVM: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect("a file of the checkout")
}

fn sources(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| sources(&entry.path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// Whether a program succeeded, and all that it printed.
fn run(command: &mut Command) -> (bool, String) {
    let output = command.output().expect("the program starts");
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

/// A directory with the compiled package, and with the binary where the jar has it.
struct Classes(TempDir);

impl Classes {
    fn compile(more: &[PathBuf]) -> Classes {
        let classes = Classes(tempfile::tempdir().expect("a scratch directory"));
        let package = root().join("clients/java/src/main/java");
        let mut javac = Command::new("javac");
        javac.args(QUICK_JVM.map(|option| format!("-J{option}")));
        javac.args(["-Xlint:all", "-Werror", "-encoding", "UTF-8", "--release", "25"]);
        javac.args(["-cp", &classes.path(), "-d"]).arg(classes.0.path());
        // The classes for Spring need its jars. The nightly run of examples/orders-spring has them.
        let mut package = sources(&package);
        package.retain(|file| !file.to_string_lossy().contains("/sordini/Spring"));
        let (compiled, text) =
            run(javac.args(package).args(more.iter().flat_map(|path| sources(path))));
        assert!(compiled, "{text}");

        let arch = std::env::consts::ARCH.replace("x86_64", "amd64");
        let dir = classes.0.path().join(format!("sordini/bin/Linux-{arch}"));
        fs::create_dir_all(&dir).expect("a directory");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_sordini"), dir.join("sordini"))
            .expect("a link");
        classes
    }

    fn path(&self) -> String {
        let jars = installed("java/installed.xml").with_file_name("*");
        format!("{}:{}", self.0.path().display(), jars.display())
    }

    fn junit(&self, classes: &[&str]) -> (bool, String) {
        let mut java = Command::new("java");
        java.env_remove("SORDINI_BINARY").env_remove("SORDINI_TEST_API");
        java.current_dir(self.0.path()).args(QUICK_JVM).args(["-cp", &self.path()]);
        java.args(["org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests"]);
        java.args(["--disable-banner", "--disable-ansi-colors"]);
        run(java.args(classes.iter().map(|class| format!("--select-class={class}"))))
    }
}

#[test]
fn the_java_package_passes_its_junit_tests() {
    let package = root().join("clients/java");
    let tests = package.join("src/test/java");
    let names: Vec<String> = sources(&tests.join("sordini"))
        .iter()
        .filter_map(|file| Some(format!("sordini.{}", file.file_stem()?.to_str()?)))
        .filter(|name| name.ends_with("Test"))
        .collect();
    let classes = Classes::compile(&[tests, package.join("SordiniBroker.java")]);
    let (passed, text) = classes.junit(&names.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(passed, "{text}");
}

#[test]
fn the_java_examples_pass_and_the_first_fails_without_its_safeguard() {
    let page = read("docs/test-java.md");
    let first = page.split("```java\n").nth(1).and_then(|rest| rest.split("```").next());
    let first = first.expect("an example");
    assert!(first.lines().count() < 40, "a first example is short");
    let unsafe_copy = first
        .replace("\"enable.idempotence\", true", "\"enable.idempotence\", false")
        .replace("FirstTest", "UnsafeTest");
    let dir = tempfile::tempdir().expect("a scratch directory");
    fs::write(dir.path().join("FirstTest.java"), first).expect("written");
    fs::write(dir.path().join("UnsafeTest.java"), unsafe_copy).expect("written");
    let classes = Classes::compile(&[dir.path().into(), root().join("examples/orders-java/src")]);

    let (passed, text) = classes.junit(&["FirstTest", "orders.OrdersTest"]);
    assert!(passed && text.contains(" 2 tests successful"), "{text}");
    let (passed, text) = classes.junit(&["UnsafeTest"]);
    assert!(!passed && text.contains("but was: <[order-1, order-1]>"), "{text}");
    assert!(text.contains("Sordini's report for UnsafeTest"), "{text}");
    assert!(text.contains("Likely bug (no_idempotence)"), "{text}");
}

#[test]
fn the_spring_page_shows_the_test_of_its_example() {
    let page = read("docs/test-spring.md");
    let shown = page.split("```java\n").nth(1).and_then(|rest| rest.split("```").next());
    let file = read("examples/orders-spring/src/test/java/orders/BillingTest.java");
    assert!(file.ends_with(shown.expect("an example")), "copy BillingTest to the page");
}

#[test]
fn the_java_package_has_the_version_of_the_workspace() {
    let artifact = "<artifactId>sordini-test</artifactId>";
    let expected = format!("{artifact}<version>{}</version>", env!("CARGO_PKG_VERSION"));
    for file in [
        "clients/java/pom.xml",
        "examples/orders-java/pom.xml",
        "examples/orders-spring/pom.xml",
        "docs/test-java.md",
    ] {
        let text: String = read(file).split_whitespace().collect();
        assert!(text.contains(&expected), "{file} lacks {expected}");
    }
}
