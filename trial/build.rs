//! Stops the build with instructions if `--cfg madsim` is missing. That takes seconds, because without the flag this
//! crate has no dependencies.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_some() {
        return;
    }
    for line in [
        "trial needs the compiler flag `--cfg madsim`. Add it to .cargo/config.toml in your repository:",
        "    [build]",
        "    rustflags = [\"--cfg\", \"madsim\", \"--cfg\", \"tokio_unstable\"]",
        "RUSTFLAGS overrides that file: unset it, or add --cfg madsim to it.",
        "To install the binary: RUSTFLAGS=\"--cfg madsim\" cargo install …",
    ] {
        println!("cargo::error={line}");
    }
}
