//! Stops the build with instructions if `--cfg madsim` is missing. That takes seconds, because without the flag this
//! crate has no dependencies.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_some() {
        return;
    }
    for line in [
        "this crate needs the compiler flag `--cfg madsim`, which must stay out of your production build.",
        "To test an unchanged service or a scenario file, use the crate `driver`, which needs none (`trial init`).",
        "For `Simulation`, run cargo in a test crate with a folder of its own (`trial new --simulation NAME`).",
        "Only the .cargo/config.toml in that folder gets the flags:",
        "    [build]",
        "    rustflags = [\"--cfg\", \"madsim\", \"--cfg\", \"tokio_unstable\"]",
        "RUSTFLAGS overrides that file: unset it for these tests.",
        "To install the binary: RUSTFLAGS=\"--cfg madsim\" cargo install …",
    ] {
        println!("cargo::error={line}");
    }
}
