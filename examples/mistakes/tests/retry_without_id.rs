//! A shop retries a payment with a new request id, so the bank cannot recognize the repeat.

use std::collections::BTreeSet;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use trial::machine::Disk;
use trial::{ApplicationResult, Context, Simulation};

use crate::{PORT, SECOND, TICK, Version, scenario};

/// Charges at most once for each request id.
async fn bank(context: Context) -> ApplicationResult {
    let (listener, disk) = (context.listen(PORT).await?, context.disk());
    loop {
        let mut shop = listener.accept().await?;
        let Ok(Ok(request)) = timeout(SECOND, shop.read_u128()).await else { continue };
        let (id, payment) = ((request >> 64).to_string(), request as u64);
        if !disk.list("")?.contains(&id) {
            disk.create(&id)?;
            disk.sync_directory("").await?;
            context.emit(payment);
        }
        let _the_shop_retries = shop.write_u8(1).await;
    }
}

async fn shop(context: Context, version: Version) -> ApplicationResult {
    let mut payment = context.random();
    while !context.is_workload_over() {
        sleep(TICK).await;
        let id = if version == Version::Corrected { payment } else { context.random() };
        let pay = async {
            let mut bank = context.connect("bank", PORT).await?;
            bank.write_u128(u128::from(id) << 64 | u128::from(payment)).await?;
            bank.read_u8().await
        };
        if let Ok(Ok(_)) = timeout(SECOND, pay).await {
            payment = context.random();
        }
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    let simulation = scenario("").application("bank", bank).application("shop", move |context| shop(context, version));
    simulation.invariant("one charge for each payment", |run| {
        let mut charged = BTreeSet::new();
        let repeat = run.events::<u64>().find(|charge| !charged.insert(charge.event));
        repeat.map_or(Ok(()), |charge| Err(format!("payment {} was charged twice", charge.event)))
    })
}

tests!("charged twice");
