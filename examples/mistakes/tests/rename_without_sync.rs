//! A counter is saved to a temporary file, which is renamed before its contents are synced.

use std::io::ErrorKind;

use tokio::time::sleep;
use trial::machine::{Disk, File};
use trial::{ApplicationResult, Context, Simulation};

use crate::{TICK, Version, scenario};

async fn ids(context: Context, version: Version) -> ApplicationResult {
    let (disk, mut saved) = (context.disk(), [0; 8]);
    match disk.open("counter") {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        file => _ = file?.read_at(0, &mut saved)?,
    }
    let mut id = u64::from_be_bytes(saved);
    while !context.is_workload_over() {
        id += 1;
        let _left_by_a_crash = disk.remove("counter.tmp");
        let file = disk.create("counter.tmp")?;
        file.write_at(0, &id.to_be_bytes())?;
        if version == Version::Corrected {
            file.sync().await?;
        }
        disk.rename("counter.tmp", "counter")?;
        disk.sync_directory("").await?;
        context.emit(id);
        sleep(TICK).await;
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("ids", move |context| ids(context, version)).invariant("ids rise", |run| {
        let do_rise = run.events::<u64>().is_sorted_by(|one, next| one.event < next.event);
        if do_rise { Ok(()) } else { Err("an id was given out twice".into()) }
    })
}

tests!("given out twice");
