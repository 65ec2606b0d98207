//! A `select!` cancels the read of a frame when an idle timer fires, and so loses the half that has arrived.

use std::pin::pin;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;
use trial::machine::TcpStream;
use trial::{ApplicationResult, Context, Simulation};

use crate::{PORT, SECOND, TICK, Version, scenario};

const HEADER: u32 = 0xCAFE;

async fn server(context: Context, version: Version) -> ApplicationResult {
    let listener = context.listen(PORT).await?;
    loop {
        tokio::spawn(serve(listener.accept().await?, version));
    }
}

async fn serve(mut stream: TcpStream, version: Version) -> ApplicationResult {
    'frames: loop {
        let mut read = pin!(stream.read_u64());
        let frame = loop {
            tokio::select! {
                frame = &mut read => break frame?,
                () = sleep(SECOND) => if version == Version::Mistaken { continue 'frames },
            }
        };
        assert!((frame >> 32) as u32 == HEADER, "a frame has no header");
    }
}

async fn client(context: Context) -> ApplicationResult {
    sleep(TICK).await;
    let mut stream = context.connect("server", PORT).await?;
    while !context.is_workload_over() {
        stream.write_u32(HEADER).await?;
        sleep(TICK / 4).await;
        stream.write_u32(7).await?;
        sleep(TICK).await;
    }
    Ok(())
}

fn simulation(version: Version) -> Simulation {
    scenario("").application("server", move |context| server(context, version)).application("client", client)
}

tests!("a frame has no header");
