//! Commands that search many runs for failures. Each run happens in a worker process, so a crash ends only that run.

pub(crate) mod fuzz;
mod guided_search;
pub(crate) mod hunt;
pub(crate) mod interrupt;
pub(crate) mod shrink;
pub(crate) mod worker;
