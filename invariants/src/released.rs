//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

use crate::{Expectations, Watch};

impl Watch {
    /// The earlier name of [`Watch::with_external_clients`].
    pub fn among_strangers(expectations: Expectations) -> Watch {
        Watch::with_external_clients(expectations)
    }
}
