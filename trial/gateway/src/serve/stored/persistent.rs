//! A cluster that outlives its process: responses are held back until the simulated disks are saved.

use std::net::TcpListener;
use std::path::Path;

use sim::Node;

use super::disks::{self, Exports, Images};
use super::folder::{Folder, Store};
use crate::serve::network::live::{Hand, Live, ServeError, now};
use crate::serve::recording::replay::Difference;
use crate::serve::recording::{Header, Recorded, RecordingError};
use crate::serve::{Command, Input, Output, Outside, Pace};

/// Ticks between saves while no response waits for one. This bounds what a kill loses of records sent with `acks=0`.
const SAVE_INTERVAL: u64 = 16;

/// Real clients, and a folder that has everything they were told.
pub struct Kept {
    live: Live,
    session: Header,
    /// None once a save has failed.
    store: Option<Store>,
    images: Images,
    exports: Exports,
    /// What the world sent during this tick.
    held: Vec<(u64, Output)>,
    /// Whether the recording is the one in the folder, which ends when the disks are compacted.
    records_to_folder: bool,
    has_begun: bool,
    /// No further tick will come.
    is_stopping: bool,
}

impl Kept {
    /// As [`Live::begin`], for the cluster `asked` in a folder that is [migrated](Folder::migrate).
    ///
    /// # Errors
    /// If no threads can be started, or a folder cannot be written.
    pub fn open(
        doors: Vec<TcpListener>,
        folder: Folder,
        asked: &Header,
        record: Option<&Path>,
    ) -> Result<(Kept, Hand, Pace), ServeError> {
        let (store, images, session, recorder) = folder.begin(asked, record)?;
        let (live, hand, pace) = Live::open(doors, session.plan.edge_ports(), Some(recorder))?;
        let kept = Kept {
            live,
            session,
            store: Some(store),
            images,
            exports: Vec::new(),
            held: Vec::new(),
            records_to_folder: record.is_none(),
            has_begun: false,
            is_stopping: false,
        };
        Ok((kept, hand, pace))
    }

    /// As [`Kept::open`], for a folder in which an earlier release kept a cluster as the recording `recorded`.
    ///
    /// # Errors
    /// Also those of [`Folder::open`] and [`Folder::migrate`].
    pub fn begin(doors: Vec<TcpListener>, folder: &Path, recorded: Recorded) -> Result<(Kept, Hand, Pace), ServeError> {
        let mut folder = Folder::open(folder)?;
        folder.migrate(|line| eprintln!("{line}"))?;
        Kept::open(doors, folder, &recorded.header, None)
    }

    /// The seed and epoch to run this session with.
    pub fn session(&self) -> &Header {
        &self.session
    }

    /// Always empty: a kept cluster starts from its disks and repeats no responses.
    pub fn difference(&self) -> Difference {
        Difference::default()
    }

    /// Saves the disks, then sends what was held back.
    fn release(&mut self) {
        if let Err(error) = self.save() {
            self.store = None;
            self.live.fail(error);
        }
        self.held.drain(..).for_each(|(tick, output)| self.live.send(tick, output));
    }

    fn save(&mut self) -> Result<(), RecordingError> {
        let Some(store) = &mut self.store else { return Ok(()) };
        store.save(&mut self.exports)?;
        if store.compact(&self.exports)? && self.records_to_folder {
            self.live.end_recording();
        }
        Ok(())
    }
}

impl Outside for Kept {
    fn until(&mut self, tick: u64) -> Vec<Input> {
        if !self.held.is_empty() || tick.is_multiple_of(SAVE_INTERVAL) {
            self.release();
        }
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        let go_on = (is_first && self.is_resumed()).then(|| Command::GoOn { now: now() });
        let inputs =
            self.live.until_with(tick, go_on.map(|command| Input::Asked { number: 0, command }).into_iter().collect());
        if inputs.iter().any(|input| matches!(input, Input::Asked { command: Command::Stop, .. })) {
            self.is_stopping = true;
            self.release();
        }
        inputs
    }

    fn send(&mut self, tick: u64, output: Output) {
        if matches!(output, Output::Doors(_) | Output::Taken { .. }) {
            return self.live.send(tick, output);
        }
        self.held.push((tick, output));
        if self.is_stopping {
            self.release();
        }
    }

    fn keep_registry(&mut self, registry: &schemas::Registry) {
        if let Some(Err(error)) = self.store.as_ref().map(|store| store.save_registry(registry)) {
            self.store = None;
            self.live.fail(error);
        }
    }

    fn is_resumed(&self) -> bool {
        !self.images.is_empty()
    }

    fn mount(&mut self, servers: &[Node]) {
        self.exports = disks::restore(&mut self.images, servers);
    }
}
