//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

use evidence::{History, Table};

use crate::{Clues, Expectations, Verdict, Watch};

impl Watch {
    /// The earlier name of [`Watch::with_external_clients`].
    pub fn among_strangers(expectations: Expectations) -> Watch {
        Watch::with_external_clients(expectations)
    }

    /// The verdicts of [`Watch::finish_with_excuses`].
    pub fn finish_with(self, history: &History, table: &Table) -> Vec<Verdict> {
        self.finish_with_excuses(history, table).0
    }

    /// The verdicts and clues of [`Watch::finish_with_excuses`].
    pub fn finish_with_clues(self, history: &History, table: &Table) -> (Vec<Verdict>, Clues) {
        let (verdicts, clues, _) = self.finish_with_excuses(history, table);
        (verdicts, clues)
    }
}
