//! A report as its reader gets it.
#![allow(clippy::unwrap_used, reason = "a test may fail where it stands")]

use figures::{Better, Curve, Figure, Measurements, Over, Report, System, html, markdown};

fn system(name: &str, figures: Vec<Figure>) -> System {
    let (machine, command) = ("2 cores".into(), "broker bench produce orders".into());
    let versions = [("broker".to_owned(), "0.1.0".to_owned())].into();
    let method = vec!["Records of 1024 bytes.".into()];
    System { name: name.into(), date: "2026-01-02 03:04".into(), machine, versions, command, method, figures }
}

fn figure(name: &str, rounds: &[f64]) -> Figure {
    Figure::new(name, "MB/s", Some(Better::More), rounds.to_vec())
}

fn two(ours: &[f64], theirs: &[f64]) -> Measurements {
    let systems =
        vec![system("Trial", vec![figure("rate", ours)]), system("Apache Kafka", vec![figure("rate", theirs)])];
    Measurements { title: "Rates".into(), systems }
}

#[test]
fn a_page_says_which_differences_are_noise() {
    for (ours, theirs, said) in [
        (
            [50.0, 51.0, 52.0, 53.0, 54.0],
            [10.0, 10.2, 10.4, 10.6, 10.8],
            "5.0 times as much (95% interval: 4.72 to 5.29 times): better",
        ),
        (
            [10.0, 10.2, 10.4, 10.6, 10.8],
            [50.0, 51.0, 52.0, 53.0, 54.0],
            "0.20 times as much (95% interval: 0.19 to 0.21 times): worse",
        ),
        ([10.0, 12.0, 14.0, 16.0, 18.0], [11.0, 13.0, 15.0, 17.0, 19.0], "these rounds cannot tell"),
        (
            [2.0, 2.01, 2.02, 2.03, 25.0],
            [20.0, 20.1, 20.2, 20.3, 20.4],
            "0.10 times as much (95% interval: 0.0985 to 1.24 times): these",
        ),
        ([10.0, 10.1, 10.2, 10.1, 10.0], [10.1, 10.0, 10.1, 10.2, 10.0], "alike within 5%"),
    ] {
        let measurements = two(&ours, &theirs);
        assert!(html(&measurements).contains(said), "{said}");
        assert!(markdown(&measurements).contains(said), "{said}");
    }
    let markdown = markdown(&two(&[50.0, 51.0, 52.0], &[10.0]));
    assert!(
        markdown.contains("| rate | MB/s | 51.0 (50.0 to 52.0) | 10.0 | 5.1 times as much; too few rounds"),
        "{markdown}"
    );
}

#[test]
fn text_of_a_run_never_becomes_markup() {
    let evil = "</td><script>alert(1)</script><img src=x onerror=\"a\"> |` [a](b) *c* &amp; '";
    let figure =
        Figure { section: evil.into(), case: evil.into(), unit: evil.into(), ..figure(evil, &[1.0, 2.0, 3.0]) };
    let one = System {
        date: evil.into(),
        machine: evil.into(),
        versions: [(evil.to_owned(), evil.to_owned())].into(),
        command: format!("{evil}\n# a heading"),
        method: vec![evil.into()],
        ..system(evil, vec![figure])
    };
    let measurements = Measurements { title: evil.into(), systems: vec![one.clone(), one] };
    let html = html(&measurements);
    for markup in ["<script", "<img", "onerror=\"", "&amp; '"] {
        assert!(!html.contains(markup), "{markup}");
    }
    let markdown = markdown(&measurements);
    for line in markdown.lines().filter(|line| !line.starts_with("    ")) {
        let plain = line.replace("\\\\", "").replace("<!-- -->", "");
        for markup in ["<", "`", "["] {
            let bare = plain.match_indices(markup).any(|(place, _)| !plain[..place].ends_with('\\'));
            assert!(!bare, "{markup} in {line}");
        }
        assert!(!line.starts_with("# a heading"));
    }
}

#[test]
fn a_page_fetches_nothing_and_has_no_script() {
    let html = html(&two(&[1.0, 2.0, 3.0], &[4.0, 5.0, 900.0]));
    for word in ["<script", "http:", "https:", "src=", "@import", "url(", "NaN", "inf"] {
        assert!(!html.contains(word), "{word}");
    }
}

#[test]
fn every_value_can_be_plotted() {
    for rounds in [&[0.0, 0.0][..], &[-1.0, 2.0], &[-3.0, -1.0], &[1e-300, 1e300], &[5.0]] {
        let html = html(&two(rounds, rounds));
        assert!(!html.contains("NaN") && !html.contains("inf%"), "{rounds:?}: {html}");
    }
}

#[test]
fn a_file_round_trips_and_an_invalid_one_is_refused_with_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let measurements = two(&[1.0, 2.0], &[3.0]);
    let page = measurements.write(folder.path()).unwrap();
    assert!(page.ends_with("bench.html") && page.exists() && folder.path().join("bench.md").exists());
    let data = folder.path().join("bench.json");
    assert_eq!(Measurements::read(&data).unwrap().to_json(), measurements.to_json());

    let refused = |text: &str| {
        #[allow(clippy::disallowed_methods, reason = "a test makes the files that it reads")]
        std::fs::write(&data, text).unwrap();
        Measurements::read(&data).unwrap_err().to_string()
    };
    assert!(refused("{}").contains("is not a file of measurements"));
    assert!(refused(r#"{"title":"a","systems":[]}"#).contains("no system"));
    assert!(refused(&measurements.to_json().replace("3.0", "")).contains("\"rate\" has 0 rounds"));
    assert!(refused(&measurements.to_json().replace("3.0", "1e999")).contains("out of range"));
    assert!(refused(&measurements.to_json().replace("3.0", "-3.0")).contains("\"rate\" has the value -3.0 MB/s"));
    for extreme in ["1e308", "5e-324"] {
        assert!(refused(&measurements.to_json().replace("3.0", extreme)).contains("between 1e-100 and 1e100"));
    }
    let mut with_curve = Report::from(measurements.clone());
    with_curve.curves.push(Curve::new("latency", "ms", Over::Seconds, vec![(1.0, 2.0), (2.0, -2.0)]));
    assert!(refused(&with_curve.to_json()).contains("\"latency\" has the value -2.0 ms"));
    let mut twice = measurements;
    twice.systems[0].figures.push(figure("rate", &[1.0]));
    assert!(refused(&twice.to_json()).contains("\"rate\" appears twice for Trial"));
}

#[test]
fn systems_with_the_same_name_and_date_are_numbered() {
    let systems = vec![system("Trial", vec![figure("rate", &[1.0])]); 3];
    let markdown = markdown(&Measurements { title: "Rates".into(), systems });
    for number in [2, 3] {
        assert!(markdown.replace('\\', "").contains(&format!("03:04) #{number}, 1 measurement:")), "{markdown}");
    }
}

#[test]
fn only_another_machine_gets_a_warning() {
    for (machine, is_other) in [("2 cores", false), ("2 cores (the client's)", false), ("8 cores (the client's)", true)]
    {
        let mut measurements = two(&[1.0], &[2.0]);
        measurements.systems[1].machine = machine.into();
        assert_eq!(markdown(&measurements).contains("measured on different machines"), is_other, "{machine}");
    }
}

#[test]
fn the_durability_of_each_cluster_is_stated_and_a_difference_gets_a_warning() {
    let mut measurements = two(&[1.0], &[2.0]);
    measurements.systems.iter_mut().for_each(|system| system.method.push("Durability: synced.".into()));
    assert!(figures::text(&measurements).ends_with("Durability: synced.\n"));
    measurements.systems[1].method[1] = "Durability: not synced.".into();
    let text = figures::text(&measurements);
    assert!(text.ends_with("the same guarantees. Trial: synced. Apache Kafka: not synced.\n"), "{text}");
}

#[test]
fn a_figure_in_another_unit_gets_a_warning() {
    let mut measurements = two(&[1.0], &[2.0]);
    assert!(!figures::text(&measurements).contains("not compared"));
    measurements.systems[1].figures[0].unit = "GB/s".into();
    let text = figures::text(&measurements);
    assert!(text.contains("\"rate\" is not compared: Trial has it in MB/s, and Apache Kafka in GB/s."), "{text}");
}
