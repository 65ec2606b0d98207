//! One test for each scenario file of the project.

/// For a scenario that pins no seed.
const SEEDS: u64 = 2;

macro_rules! tests {
    ($($name:ident: $path:literal,)*) => {
        $(
            #[test]
            fn $name() {
                trial::assert_scenario_seeds(concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/", $path), 1..=SEEDS);
            }
        )*
    };
}

scenarios::with_files!(tests);
