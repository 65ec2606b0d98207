//! The files in packaging/deploy give configurations that the broker takes.

use std::fs::read_to_string;
use std::process::Command;

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/deploy");

#[test]
fn the_image_has_a_complete_configuration() {
    let text = read_to_string(format!("{FILES}/container.toml")).unwrap();
    let config = broker::read_config("container.toml", &text).unwrap();
    assert_eq!(config.advertised().to_string(), "localhost:9092");
}

/// Runs what the pod's shell runs, up to the start of the broker, and reads the file that it writes.
#[test]
fn each_pod_writes_its_own_configuration() {
    let manifest = read_to_string(format!("{FILES}/kubernetes.yaml")).unwrap();
    assert!(
        manifest.contains("name: NAMESPACE\n              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }")
    );
    let script = manifest.split_once("args:\n            - |\n").unwrap().1.split_once("exec broker").unwrap().0;
    let script: Vec<&str> = script.lines().map(str::trim_start).collect();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("broker.toml");
    let script = script.join("\n").replace("/tmp/broker.toml", file.to_str().unwrap());
    for (pod, node) in [("broker-0", 1), ("broker-2", 3)] {
        let environment = [("HOSTNAME", pod), ("NAMESPACE", "shop")];
        let status = Command::new("sh").args(["-euc", &script]).envs(environment).status().unwrap();
        assert!(status.success());
        let config = broker::read_config("broker.toml", &read_to_string(&file).unwrap()).unwrap();
        assert_eq!(config.node_id.0, node);
        assert_eq!(config.advertised().to_string(), format!("{pod}.broker.shop.svc:9092"));
        assert_eq!(config.voters.len(), 3);
        assert!(config.voters.iter().any(|voter| voter.id == config.node_id && voter.endpoint == *config.advertised()));
    }
}

/// The rest of the first line after `key`, without comments.
#[track_caller]
fn after(file: &str, key: &str) -> String {
    let text = read_to_string(format!("{FILES}/{file}")).unwrap();
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
    let text = lines.join("\n");
    let (_, rest) = text.split_once(key).unwrap_or_else(|| panic!("{file} has no {key}"));
    rest.trim_start().lines().next().unwrap().to_owned()
}

/// No node is ready before a majority runs and they reach each other.
#[test]
fn a_cold_start_waits_for_no_pod_to_be_ready() {
    assert_eq!(after("kubernetes.yaml", "publishNotReadyAddresses:"), "true");
    assert_eq!(after("kubernetes.yaml", "podManagementPolicy:"), "Parallel");
    for (probe, path) in [("startupProbe:", "/health"), ("livenessProbe:", "/health"), ("readinessProbe:", "/ready")] {
        assert_eq!(after("kubernetes.yaml", probe), format!("httpGet: {{ path: {path}, port: metrics }}"));
    }
}

#[test]
fn the_fuzz_job_works_in_a_volume_that_its_user_can_write() {
    let directory = after("fuzz-job.yaml", "workingDir:");
    assert_eq!(after("fuzz-job.yaml", "{ name: work, mountPath:"), format!("{directory} }}"));
    assert_eq!(after("fuzz-job.yaml", "- name: work\n"), "emptyDir: {}");
}

#[test]
fn the_build_context_has_nothing_that_git_ignores() {
    let [git, docker] =
        [".gitignore", ".dockerignore"].map(|name| read_to_string(format!("{FILES}/../../{name}")).unwrap());
    for ignored in git.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let anywhere = format!("**/{}", ignored.rsplit('/').next().unwrap());
        assert!(docker.lines().any(|line| line == ignored || line == anywhere), "{ignored} is not in .dockerignore");
    }
}
