//! Runs two of this package's tests on each CPU, since they mostly wait for broker processes. Cargo passes the variable
//! to the test binaries too, and has no other setting for one package. `-- --test-threads N` overrides it.

fn main() {
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    println!("cargo::rustc-env=RUST_TEST_THREADS={}", 2 * cpus);
    println!("cargo::rerun-if-changed=build.rs");
}
