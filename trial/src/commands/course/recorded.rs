//! Runs that are made in advance, for a page without a server.

use std::io::Read;

use base64::prelude::{BASE64_STANDARD, Engine};
use campaigns::play::{Game, Move, Played, Player};
use miette::IntoDiagnostic;
use model::sorted::SortedMap;
use serde::Serialize;

#[derive(Default, Serialize)]
pub(super) struct Recorded {
    /// The moves on offer, and their labels.
    offers: Vec<(String, String)>,
    /// How many of them can be combined.
    depth: usize,
    /// By their sorted moves, with commas between.
    runs: SortedMap<String, String>,
}

impl Recorded {
    /// Runs every combination of up to `depth` offers, as the game is and with each fix.
    pub(super) fn new(player: &mut Player, game: &Game, offers: &[String], depth: usize) -> miette::Result<Recorded> {
        let (mut recorded, mut combinations) = (Recorded { depth, ..Recorded::default() }, vec![Vec::new()]);
        for offer in offers {
            recorded.offers.push((offer.clone(), offer.parse::<Move>().map_err(miette::Report::msg)?.to_string()));
            let open = combinations.clone().into_iter().filter(|moves| moves.len() < depth);
            combinations.extend(open.map(|moves| [moves, vec![offer.clone()]].concat()));
        }
        for fix in (0..game.fixes.len()).map(|place| Some(format!("fix:{place}"))).chain([None]) {
            for mut moves in combinations.clone() {
                moves.extend(fix.clone());
                moves.sort();
                recorded.runs.insert(moves.join(","), pack(&player.play(game, &moves)?)?);
            }
        }
        Ok(recorded)
    }
}

/// JSON, in gzip and base64.
pub(super) fn pack(played: &Played) -> miette::Result<String> {
    let (json, mut packed) = (serde_json::json!(played).to_string(), Vec::new());
    flate2::read::GzEncoder::new(json.as_bytes(), Default::default()).read_to_end(&mut packed).into_diagnostic()?;
    Ok(BASE64_STANDARD.encode(packed))
}
