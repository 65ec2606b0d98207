//! `trial new` and `trial init`, as far as their results show without a build. `.ci/outside` builds them.
#![allow(clippy::disallowed_methods, reason = "these tests use real files")]

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

const PACKAGE: &str = "[package]\nname = \"shop\"\nversion = \"0.1.0\"\nedition = \"2021\"\n";
const URL: &str = "https://example.org/trial";
const DEPENDENCY: &str = "trial = { package = \"driver\", git = \"https://example.org/trial\" }";

struct Home(TempDir);

impl Home {
    fn with(files: &[(&str, &str)]) -> Home {
        let home = tempfile::tempdir().unwrap();
        for (name, text) in files {
            runner::files::write_file(&home.path().join(name), text.as_bytes()).unwrap();
        }
        Home(home)
    }

    /// Returns what it has printed, on one line.
    #[track_caller]
    fn trial(&self, arguments: &[&str], code: i32) -> String {
        let output = Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).current_dir(&self.0).output().unwrap();
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).replace('│', " ");
        assert_eq!(output.status.code(), Some(code), "{printed}");
        printed.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn init(&self, arguments: &[&str], code: i32) -> String {
        self.trial(&[&["init", "--from", URL], arguments].concat(), code)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn has(&self, name: &str) -> bool {
        self.0.path().join(name).exists()
    }
}

#[test]
fn only_a_crate_for_the_simulation_gets_compiler_flags() {
    let home = Home::with(&[]);
    let printed = home.trial(&["new", "a b/shop"], 0);
    assert!(printed.contains("cd 'a b/shop' && ") && printed.ends_with("cargo test"), "{printed}");
    home.trial(&["new", "--simulation", "simulated"], 0);
    for (folder, package) in [("a b/shop", "driver"), ("simulated", "campaigns")] {
        let manifest: toml::Table = home.read(&format!("{folder}/Cargo.toml")).parse().unwrap();
        assert_eq!(manifest["package"]["name"].as_str(), folder.rsplit('/').next());
        let trial = &manifest["dev-dependencies"]["trial"];
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(package).canonicalize().unwrap();
        assert_eq!((trial["package"].as_str(), trial["path"].as_str()), (Some(package), path.to_str()));
        assert_eq!(home.has(&format!("{folder}/.cargo")), package == "campaigns");
    }
    assert!(home.read("a b/shop/tests/faults.rs").contains("trial::bin!(\"shop\")"));
    assert!(home.init(&["a b/shop"], 0).contains("tests/faults.rs already tests shop"));

    home.trial(&["new", "by-url", "--from", "git@example.org:a/trial"], 0);
    assert!(home.read("by-url/Cargo.toml").contains("git = \"ssh://git@example.org/a/trial\""));
}

#[test]
fn an_existing_folder_or_an_invalid_crate_name_is_refused() {
    let home = Home::with(&[("mine/Cargo.toml", PACKAGE)]);
    assert!(home.trial(&["new", "mine"], 2).contains("`trial init mine`"));
    assert_eq!(std::fs::read_dir(home.0.path().join("mine")).unwrap().count(), 1);
    for arguments in [&["9 lives"][..], &["trial"], &["rdkafka"], &["build"], &["shop", "--from", "mine"]] {
        home.trial(&[&["new"], arguments].concat(), 2);
        assert!(!home.has(arguments[0]));
    }
}

#[test]
fn init_adds_one_line_to_the_manifest_and_only_once() {
    let (head, tail) = (format!("{PACKAGE}\n[dev-dependencies]  # mine\nlog   =  '0.4'\n"), "\n# end\n[features]\n");
    let windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let (plain, added) = (format!("{head}{tail}"), format!("{head}{DEPENDENCY}\n{tail}"));
    for (before, after) in [
        (windows(&plain), windows(&added)),
        (plain, added),
        (PACKAGE.trim_end().into(), format!("{PACKAGE}\n[dev-dependencies]\n{DEPENDENCY}\n")),
    ] {
        let home = Home::with(&[("Cargo.toml", &before), ("src/main.rs", "")]);
        home.init(&["--feed", "a: 5/s like {\"b\": 1}", "--expect", "a -> b: exactly-once"], 0);
        let test = home.read("tests/shop_faults.rs");
        assert!(
            test.contains("trial::bin!(\"shop\")") && test.contains(r#".feed("a: 5/s like {\"b\": 1}")"#),
            "{test}"
        );
        assert!(home.init(&[], 0).contains("already tests shop"));
        assert_eq!((home.read("Cargo.toml"), home.read("tests/shop_faults.rs")), (after, test));
        assert!(!home.has("Cargo.lock"));
    }
}

#[test]
fn init_chooses_a_binary_only_if_there_is_no_doubt() {
    let (workspace, library) = ("[workspace]\nmembers = ['shop', 'model']\n", PACKAGE.replace("shop", "model"));
    let home = Home::with(&[
        ("Cargo.toml", workspace),
        ("model/Cargo.toml", &library),
        ("model/src/lib.rs", ""),
        ("shop/Cargo.toml", PACKAGE),
        ("shop/src/main.rs", ""),
        ("shop/src/bin/back-office.rs", ""),
        ("shop/tests/shop_faults.rs", "mine"),
    ]);
    for (arguments, words) in [
        (&[][..], "several binaries: back-office (package shop), shop (package shop)"),
        (&["model"], "has no binary"),
        (&["--bin", "other"], "choose from back-office"),
        (&["--bin", "shop"], "already has a test shop_faults"),
        (&["missing"], "there is no Cargo.toml"),
    ] {
        assert!(home.init(arguments, 2).contains(words), "{words}");
    }
    assert_eq!([home.read("shop/Cargo.toml"), home.read("shop/tests/shop_faults.rs")], [PACKAGE, "mine"]);
    home.init(&["--bin", "back-office"], 0);
    assert!(home.has("shop/tests/back_office_faults.rs") && home.read("shop/Cargo.toml").contains(DEPENDENCY));
    assert_eq!(home.read("Cargo.toml"), workspace);
}

#[test]
fn init_keeps_another_trial_and_declares_a_test_that_cargo_would_not_run() {
    let manifest = format!(
        "{PACKAGE}autotests = false\n[features]\ncli = []\n[[bin]]\nname = 'shop'\nrequired-features = ['cli']\n\
         [dev-dependencies]\ntrial = {{ package = 'campaigns', git = '{URL}' }}\n"
    );
    let home = Home::with(&[("Cargo.toml", &manifest), ("src/main.rs", "")]);
    assert!(home.init(&[], 0).ends_with("cargo test --test shop_faults --features cli"));
    assert!(home.init(&[], 0).contains("already tests shop"));
    let dependency = DEPENDENCY.replacen("trial", "trial-driver", 1);
    let target = "[[test]]\nname = \"shop_faults\"\nrequired-features = [\"cli\"]\n";
    assert_eq!(home.read("Cargo.toml"), format!("{manifest}{dependency}\n\n{target}"));
    assert!(home.read("tests/shop_faults.rs").contains("trial_driver::Test::new(trial_driver::bin!(\"shop\"))"));
}
