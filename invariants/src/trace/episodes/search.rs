//! The states that a model may be in.
//!
//! The probe does not know when a coordinator has handled a request, nor when a timer has fired. Each is a *step* with
//! a window of time. For every response, the search tries all orders of the open steps that fit their windows, until
//! the model gives that response, as a check of linearizability does. It keeps the states in which the response is
//! right.

use std::ops::RangeInclusive;
use std::time::Duration;

use evidence::episode::{Call, ERROR_CODE, Episode, Fields};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::Model;
use crate::trace::World;
use crate::trace::world::Punctual;

/// An episode is given up if one response needs more states than this.
const STATES_MAX: usize = 3_000;
const NEVER: Time = Time(u64::MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The session of a process.
    Session(u32),
    /// The wait for JoinGroup requests.
    Join,
    /// The wait for SyncGroup requests.
    Sync,
    /// A coordinator may delete a group that has neither members nor offsets.
    Deletion,
    Transaction,
    /// The group's coordinator gets the marker.
    Marker,
    /// All partitions have their markers.
    Completion,
    /// A copy of the AddPartitionsToTxn for a refused TxnOffsetCommit of this epoch arrives.
    LateAddition(i16),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Request(u32),
    Timer(Timer),
}

/// A step happens no earlier than `from`, and is due at `to`.
#[derive(Clone, Copy)]
struct Window {
    from: Time,
    to: Time,
}

#[derive(Clone)]
struct State {
    model: Model,
    /// The last step has happened at this time or later.
    clock: Time,
    steps: SortedMap<Step, Window>,
    /// The responses that the probe has yet to get, each with the time by which it was sent.
    responses: SortedMap<u32, (Fields, Time)>,
}

#[derive(Clone)]
pub(super) struct Search {
    states: Vec<State>,
    calls: SortedMap<u32, Call>,
    /// The requests whose responses do not count.
    given_up: SortedSet<u32>,
    /// Responses are due at once.
    has_deadlines: bool,
}

/// What a model has for one step.
pub(super) struct Context<'a> {
    pub(super) episode: &'a Episode,
    pub(super) world: &'a World,
    steps: &'a mut SortedMap<Step, Window>,
    responses: &'a mut SortedMap<u32, (Fields, Time)>,
    /// When this step happens.
    now: Window,
    /// The digits of this number are the choices of the step.
    choices: usize,
    /// How many numbers there are.
    combinations: usize,
}

impl Context<'_> {
    pub(super) fn respond(&mut self, ticket: u32, fields: Fields) {
        self.responses.insert(ticket, (fields, self.now.to));
    }

    /// Starts a timer, or starts it again.
    pub(super) fn start(&mut self, timer: Timer, after: RangeInclusive<Duration>) {
        let window = Window { from: self.now.from + *after.start(), to: self.now.to + *after.end() };
        self.steps.insert(Step::Timer(timer), window);
    }

    /// From now on the timer may fire at any time, or never.
    pub(super) fn allow(&mut self, timer: Timer) {
        self.start(timer, Duration::ZERO..=Duration::MAX);
    }

    /// The timer may fire later by so much.
    pub(super) fn extend(&mut self, timer: Timer, by: Duration) {
        self.steps.entry(Step::Timer(timer)).and_modify(|window| window.to = window.to + by);
    }

    pub(super) fn cancel(&mut self, timer: Timer) {
        self.steps.remove(&Step::Timer(timer));
    }

    /// The protocol allows each of these.
    pub(super) fn any<T: Clone>(&mut self, allowed: &[T]) -> T {
        let choice = allowed[self.choices % allowed.len()].clone();
        self.choices /= allowed.len();
        self.combinations *= allowed.len();
        choice
    }
}

impl State {
    /// Widens the windows of this state by those of `other`, if they differ in nothing else.
    fn absorb(&mut self, other: &State) -> bool {
        let responses =
            |state: &'_ State| state.responses.iter().map(|(id, one)| (*id, one.0.clone())).collect::<Vec<_>>();
        if self.model != other.model || !self.steps.keys().eq(other.steps.keys()) || responses(self) != responses(other)
        {
            return false;
        }
        self.clock = self.clock.min(other.clock);
        for (own, other) in self.steps.values_mut().zip(other.steps.values()) {
            *own = Window { from: own.from.min(other.from), to: own.to.max(other.to) };
        }
        self.responses.values_mut().zip(other.responses.values()).for_each(|(own, other)| own.1 = own.1.max(other.1));
        true
    }
}

fn add(states: &mut Vec<State>, state: State) {
    if !states.iter_mut().any(|known| known.absorb(&state)) {
        states.push(state);
    }
}

impl Search {
    pub(super) fn new(model: Model) -> Search {
        let state = State { model, clock: Time::ZERO, steps: SortedMap::new(), responses: SortedMap::new() };
        Search { states: vec![state], calls: SortedMap::new(), given_up: SortedSet::new(), has_deadlines: false }
    }

    pub(super) fn call(&self, ticket: u32) -> Option<&Call> {
        self.calls.get(&ticket)
    }

    /// True if the episode has state that expires by the wall clock.
    pub(super) fn may_expire_by_clock(&self) -> bool {
        self.calls.values().any(|call| matches!(call, Call::OffsetCommit { .. } | Call::InitProducerId { .. }))
    }

    pub(super) fn send(&mut self, ticket: u32, call: Call, now: Time, has_deadline: bool) {
        self.calls.insert(ticket, call);
        self.has_deadlines = has_deadline;
        let window = Window { from: now, to: if has_deadline { now } else { NEVER } };
        self.states.iter_mut().for_each(|state| _ = state.steps.insert(Step::Request(ticket), window));
    }

    /// The request may have been handled, or may be at any later time. None if it may have been handled in part.
    pub(super) fn give_up(&mut self, ticket: u32) -> Option<()> {
        let call = self.calls.get(&ticket).filter(|call| !matches!(call, Call::TxnOffsetCommit { .. }))?;
        self.given_up.insert(ticket);
        for state in &mut self.states {
            state.responses.remove(&ticket);
            state.steps.entry(Step::Request(ticket)).and_modify(|window| window.to = NEVER);
            state.steps.retain(|step, _| !call.is_read() || *step != Step::Request(ticket));
        }
        Some(())
    }

    /// A new coordinator times a transaction out by its wall clock, and by `latest`.
    pub(super) fn restart_timeout(&mut self, latest: Time) {
        for state in &mut self.states {
            let timeout = state.steps.entry(Step::Timer(Timer::Transaction));
            timeout.and_modify(|window| *window = Window { from: Time::ZERO, to: latest });
        }
    }

    /// Keeps the states that give this response now. None if there are too many.
    pub(super) fn explain(
        &mut self,
        ticket: u32,
        fields: &Fields,
        (episode, punctual, world): (&Episode, Option<Punctual>, &World),
    ) -> Option<Result<(), String>> {
        let deadline = |due: Time| punctual.map_or(NEVER, |punctual| punctual.deadline(due));
        let (mut open, mut answered, mut count) = (self.states.clone(), Vec::new(), 0);
        while !open.is_empty() {
            count += open.len();
            let mut next = Vec::new();
            for state in open {
                if state.responses.contains_key(&ticket) {
                    answered.push(state);
                    continue;
                }
                let to = state.steps.values().map(|window| deadline(window.to)).fold(world.now, Time::min);
                for (step, window) in state.steps.iter().filter(|(_, window)| window.from.max(state.clock) <= to) {
                    let now = Window { from: window.from.max(state.clock), to };
                    self.take(&state, *step, now, (episode, world), &mut next);
                }
                // Each new state is compared with all others, so a whole round past the limit can take minutes.
                if STATES_MAX < count + next.len() {
                    return None;
                }
            }
            open = next;
        }
        let (mut kept, mut allowed, mut due) = (Vec::new(), Vec::new(), None);
        for mut state in answered {
            let (response, sent) = state.responses.remove(&ticket)?;
            if response != *fields {
                allowed.push(response);
            } else if self.has_deadlines && deadline(sent) < world.now {
                due = due.max(Some(deadline(sent)));
            } else {
                add(&mut kept, state);
            }
        }
        Some(match due {
            _ if !kept.is_empty() => {
                self.states = kept;
                Ok(())
            }
            Some(due) => Err(format!("the response is {} ms past its deadline", world.now.since(due).as_millis())),
            None => Err(difference(&allowed, fields)),
        })
    }

    /// Adds each state that this step can lead to.
    fn take(&self, state: &State, step: Step, now: Window, (episode, world): (&Episode, &World), to: &mut Vec<State>) {
        let (mut choices, mut combinations) = (0, 1);
        while choices < combinations {
            let mut next = State { clock: now.from, ..state.clone() };
            next.steps.remove(&step);
            let State { model, steps, responses, .. } = &mut next;
            let mut context = Context { episode, world, steps, responses, now, choices, combinations: 1 };
            match step {
                Step::Request(ticket) => model.request(ticket, &self.calls[&ticket], &mut context),
                Step::Timer(timer) => model.expire(timer, &mut context),
            }
            (choices, combinations) = (choices + 1, combinations.max(context.combinations));
            next.responses.retain(|ticket, _| !self.given_up.contains(ticket));
            add(to, next);
        }
    }
}

/// Says what was allowed for the first field in which the closest responses differ.
fn difference(allowed: &[Fields], got: &Fields) -> String {
    let differences = |response: &Fields| -> Vec<String> {
        let names = [ERROR_CODE].into_iter().chain(response.keys().chain(got.keys()).map(String::as_str));
        names.filter(|name| response.get(*name) != got.get(*name)).map(str::to_owned).collect()
    };
    let Some(name) = allowed.iter().map(differences).min_by_key(Vec::len).and_then(|names| names.into_iter().next())
    else {
        return "the response is too early, because the coordinator must still wait".into();
    };
    let value = |response: &Fields| response.get(&name).map(|value| format!("\"{value}\""));
    let values: SortedSet<String> =
        allowed.iter().filter_map(value).filter(|one| Some(one) != value(got).as_ref()).collect();
    format!("{name} must be {}, but is {}", Vec::from_iter(values).join(" or "), value(got).unwrap_or("absent".into()))
}
