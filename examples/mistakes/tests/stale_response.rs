//! A client keeps its connection after a timeout, and takes the late response for that of its next request.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use trial::{ApplicationResult, Context, Simulation};

use crate::{PORT, SECOND, TICK, Version, scenario};

async fn echo(context: Context) -> ApplicationResult {
    let listener = context.listen(PORT).await?;
    loop {
        let (mut reader, mut writer) = tokio::io::split(listener.accept().await?);
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

async fn client(context: Context, version: Version) -> ApplicationResult {
    sleep(TICK).await;
    let mut stream = context.connect("echo", PORT).await?;
    while !context.is_workload_over() {
        let request = context.random();
        stream.write_u64(request).await?;
        match timeout(30 * SECOND, stream.read_u64()).await {
            Ok(response) => assert!(response? == request, "the response is that of another request"),
            Err(_) if version == Version::Corrected => stream = context.connect("echo", PORT).await?,
            Err(_) => {}
        }
        sleep(TICK).await;
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("echo", echo).application("client", move |context| client(context, version))
}

tests!("that of another request");
