//! The faults that hit single instances of the user's applications.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use trial::machine::{Disk, File, Host};
use trial::scenarios::Spec;
use trial::{ApplicationResult, Context, Explore, Simulation, StepFault};

use crate::own_code::{SECOND, simulation};
use crate::own_tokio::emitted;

fn two_instances(more: &str) -> Spec {
    let text =
        "title = 'Two'\nteaches = 'Nothing.'\ntopics = [{ name = 't' }]\napplications = [{ name = 'pair', count = 2 }]";
    Spec::parse("pair.toml", &format!("{text}\n{more}")).unwrap()
}

#[test]
fn a_scenario_selects_one_instance() {
    let faults =
        "cluster.duration = '2s'\nquiet.within = '5s'\nfaults = [{ at = '1s', power_loss = 'application pair.2' }]";
    let simulation = Simulation::new(two_instances(faults)).application("pair", |context| async move {
        context.emit(context.name().to_owned());
        std::future::pending().await
    });
    assert_eq!(emitted::<String>(&simulation, 1)[2..], ["pair.2"]);
}

#[test]
fn a_paused_instance_that_loses_power_closes_no_connection() {
    let faults = "cluster.duration = '6s'\nquiet.within = '5s'
        faults = [{ at = '1s', pause = 'application pair.1' }, { at = '2s', power_loss = 'application pair.1' }]";
    let simulation = Simulation::new(two_instances(faults)).application("pair", |context| async move {
        if context.name() == "pair.1" {
            let _open = context.listen(1).await?.accept().await?;
            loop {
                context.sleep(SECOND / 4).await;
            }
        }
        context.sleep(SECOND / 2).await;
        let mut stream = context.connect("pair.1", 1).await?;
        context.emit(context.timeout(4 * SECOND, stream.read_u8()).await.is_err());
        Ok(())
    });
    assert_eq!(emitted::<bool>(&simulation, 1), [true], "the peer must hear nothing");
}

/// The standby takes over after a minute of failed pings, which is much longer than the scenario.
async fn pair(context: Context) -> ApplicationResult {
    if context.name() == "pair.1" {
        let listener = context.listen(1).await?;
        loop {
            let _closed = listener.accept().await?.write_u8(1).await;
        }
    }
    let mut first_miss = None;
    while !context.is_workload_over() {
        context.sleep(SECOND).await;
        let ping = context.timeout(SECOND, async { context.connect("pair.1", 1).await?.read_u8().await }).await;
        let now = context.host().now();
        first_miss = first_miss.or(Some(now)).filter(|_| !matches!(ping, Ok(Ok(_))));
        assert!(first_miss.is_none_or(|first| now < first + 60 * SECOND), "the standby takes over");
    }
    Ok(())
}

#[test]
fn searches_fail_one_instance_for_longer_than_its_timeout() {
    let simulation = Simulation::new(two_instances("cluster.duration = '2s'")).application("pair", pair);
    assert!(simulation.fuzz(1..=100).unwrap_err().to_string().contains("the standby takes over"));
    let fork = simulation.explore(1).unwrap_err().forks().remove(0);
    let step = fork.strip_suffix("long crash").unwrap();
    for fault in ["long crash", "long isolation", "pause", "split"] {
        let failed = simulation.replay(1, &[format!("{step}{fault}")]).unwrap_err();
        assert!(failed.to_string().contains("the standby takes over"), "{failed}");
    }
}

#[test]
fn scenarios_with_random_faults_are_valid() {
    for more in ["", "phases = [{ name = 'day', for = '3s' }]", "producers = [{ topic = 't', for = '1s' }]"] {
        let scenario = two_instances(more);
        (1..=100)
            .for_each(|seed| drop(Spec::parse("fuzzed.toml", &scenario.with_random_faults(seed).to_toml()).unwrap()));
    }
}

#[test]
fn exploring_keeps_all_none_and_only_the_names_of_what_is_not_synced() {
    // A random outcome would hardly ever be the same for all of them.
    const FILES: usize = 8;
    for (names, bytes, fault) in [(0, 0, "none-kept"), (FILES, FILES, "all-kept"), (FILES, 0, "names-kept")] {
        let simulation = simulation("").application("billing", move |context| async move {
            let disk = context.disk();
            if let Ok(marker) = disk.open("marker") {
                let files: Vec<_> = (0..FILES).filter_map(|number| disk.open(&number.to_string()).ok()).collect();
                let written = files.iter().filter(|file| file.length().unwrap() == 1).count();
                assert!(marker.length()? == 0 || (files.len(), written) != (names, bytes));
                return Ok(());
            }
            let marker = disk.create("marker")?;
            disk.sync_directory("").await?;
            (0..FILES).try_for_each(|number| disk.create(&number.to_string())?.write_at(0, b"x"))?;
            marker.write_at(0, b"x")?;
            marker.sync().await?;
            Ok(disk.sync_directory("").await?)
        });
        let failed = simulation.explore_with(1, Explore::default().faults(&[StepFault::PowerLoss])).unwrap_err();
        assert!(failed.forks()[0].contains(fault), "{failed}");
    }
}

#[test]
fn exploring_tears_a_write_in_place() {
    let simulation = simulation("").application("billing", |context| async move {
        let (disk, mut bytes) = (context.disk(), [0; 2_048]);
        if let Ok(file) = disk.open("state") {
            file.read_at(0, &mut bytes)?;
            assert_ne!(bytes[..], [[2; 1_024], [1; 1_024]].concat());
            return Ok(());
        }
        let file = disk.create("state")?;
        disk.sync_directory("").await?;
        for version in [1, 2] {
            file.write_at(0, &[version; 2_048])?;
            file.sync().await?;
        }
        Ok(())
    });
    for seed in 1..=3 {
        simulation.explore_with(seed, Explore::default().faults(&[StepFault::PowerLoss])).unwrap_err();
    }
}

#[test]
fn fuzzing_kills_an_instance_that_could_not_send_and_replaces_a_leader() {
    let shop = |acks, wait| {
        let main = move |context: Context| async move {
            let config = client::ProducerConfig { acks, ..client::ProducerConfig::new(context.client_config()) };
            let producer = client::Producer::new(context.host().clone(), config);
            while !context.is_workload_over() {
                let sent = producer.send(&"orders".into(), None, client::Message::new(context.random().to_string()));
                let _ignored = context.timeout(wait, sent).await;
                context.emit(());
                context.sleep(SECOND / 4).await;
            }
            producer.flush().await;
            Ok(())
        };
        simulation("").application("billing", main)
    };
    let hasty = shop(client::Acks::All, SECOND / 4).invariant("orders are stored", |run| {
        (run.events::<()>().count() <= run.records("orders").count()).then_some(()).ok_or("an order is lost".into())
    });
    assert!(hasty.fuzz(1..=50).unwrap_err().to_string().contains("an order is lost"));
    let weak = shop(client::Acks::Leader, 200 * SECOND).allow("retry-duplicate");
    assert!(weak.fuzz(1..=50).unwrap_err().to_string().contains("lost-after-ack"));
}
