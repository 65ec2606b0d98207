//! Runs the stages in order. `trial lab grade` overwrites this file, so keep your own tests in another.

#[test]
fn the_solution_passes_its_stages() {
    trial::lab::Lab::follower::<solution::MyReplica>().test();
}
