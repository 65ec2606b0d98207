//! Tasks. A process is *one* task of madsim, and runs its own tasks in it, as a real process does on its runtime.
//!
//! madsim picks the next process at random, advances time, and stops, pauses and drops whole processes. A process polls
//! its ready tasks in random order, and yields now and then so that processes interleave.
//!
//! Tasks are numbered in spawn order, and a waker is just that number, with no reference count. Wake-ups during a poll
//! are deferred until it ends and then sorted, because some primitives wake in an order independent of the seed
//! (`tokio::sync::watch` uses a generator seeded from a global counter). The set is always the same, so sorting is
//! enough, except for futures that share a task, as in `FuturesUnordered`: no two of them may wait on one `watch`.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::ptr::without_provenance;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, RawWaker, RawWakerVTable, Waker};

use madsim::runtime::NodeHandle;
use model::Time;

use crate::clock::Clock;
use crate::confined::Confined;
use crate::guest::idle;
use crate::heap::Heaps;
use crate::life::Life;
use crate::panics::caught;
use crate::stalls::Stalls;
use crate::streams::Stream;

/// A process yields after at most this many polls, even if it has ready tasks.
const STRETCH_MAX: u64 = 16;

/// The first crew runs the world's own tasks, such as faults, which are never stalled.
const WORLD_CREW: usize = 0;

/// A waker's pointer must hold two `u32`s.
const _: () = assert!(usize::BITS == 64, "the simulator needs a 64-bit target");

/// All tasks of one world. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tasks(Arc<Shared>);

pub(crate) struct Shared {
    /// Identifies the world, so that wakers from another are ignored.
    world: u32,
    clock: Clock,
    heaps: Heaps,
    state: Confined<State>,
}

/// Identifies the tasks of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskGroup(usize);

/// Identifies a process within its world. A node has a new one after each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessId(pub(crate) TaskGroup);

impl ProcessId {
    /// The process whose task is calling.
    pub fn current() -> Option<ProcessId> {
        POLLED.get().map(ProcessId)
    }
}

/// A task that is not polled again until it is released.
pub(crate) struct Blocked(u32);

impl Blocked {
    pub(crate) fn current_task() -> Option<Blocked> {
        HERE.with_borrow(|here| {
            let state = &mut *here.as_ref()?.0.state.lock();
            let birth = state.polled?;
            state.tasks[birth as usize].blocks += 1;
            Some(Blocked(birth))
        })
    }

    pub(crate) fn release(self) {
        HERE.with_borrow(|here| {
            if let Some(tasks) = here {
                let state = &mut *tasks.0.state.lock();
                state.tasks[self.0 as usize].blocks -= 1;
                state.wake(self.0);
            }
        });
    }
}

struct State {
    /// In spawn order.
    tasks: Vec<Task>,
    crews: Vec<CrewState>,
    /// Tasks to wake after the current poll.
    woken: Vec<u32>,
    polled: Option<u32>,
    polls: u64,
    chance: Stream,
    stalls: Option<Stalls>,
}

struct Task {
    crew: TaskGroup,
    is_ready: bool,
    /// The task is not polled until this time, when a timer wakes it.
    stalled_until: Option<Time>,
    /// How many [`Blocked`] it has.
    blocks: u32,
    future: Progress,
}

pub(crate) type Body = Pin<Box<dyn Future<Output = ()> + Send>>;

enum Progress {
    Waits(Body),
    /// Being polled, or owned by [`Tasks::alone`].
    IsPolled,
    Over,
}

struct CrewState {
    ready: Vec<u32>,
    /// madsim's; none before the first poll and after the last.
    waker: Option<Waker>,
    /// madsim has scheduled it or is polling it.
    is_called: bool,
}

thread_local! {
    /// The world that lives on this thread.
    static HERE: RefCell<Option<Tasks>> = const { RefCell::new(None) };
    static POLLED: Cell<Option<TaskGroup>> = const { Cell::new(None) };
}

impl Tasks {
    /// Binds the world to this thread until [`Tasks::clear`].
    pub(crate) fn new(clock: Clock, chance: Stream, stalls: Option<Stalls>) -> Tasks {
        static WORLDS: AtomicU32 = AtomicU32::new(0);
        let world = WORLDS.fetch_add(1, Ordering::Relaxed);
        let state = State { tasks: vec![], crews: vec![], woken: vec![], polled: None, polls: 0, chance, stalls };
        let tasks = Tasks(Arc::new(Shared { world, clock, heaps: Heaps::default(), state: Confined::new(state) }));
        HERE.set(Some(tasks.clone()));
        tasks
    }

    /// Starts a crew that runs until `node` is killed. It polls no task after `life` has ended.
    pub(crate) fn begin(&self, node: &NodeHandle, name: &str, life: Life, on_panic: OnPanic) -> TaskGroup {
        let crew = self.0.state.lock().add_crew();
        node.spawn(Running { tasks: self.clone(), name: name.into(), crew, life, on_panic });
        crew
    }

    pub(crate) fn spawn(&self, crew: TaskGroup, body: Body) {
        let future = Progress::Waits(body);
        let state = &mut *self.0.state.lock();
        let birth = state.add_task(crew, future);
        state.call(birth);
    }

    /// Runs `future` as the only task of a new crew, polled by the caller.
    pub(crate) async fn alone<T>(self, future: impl Future<Output = T>) -> T {
        let (crew, birth) = {
            let state = &mut *self.0.state.lock();
            let crew = state.add_crew();
            (crew, state.add_task(crew, Progress::IsPolled))
        };
        let mut future = pin!(future);
        poll_fn(|context| {
            let _alone = self.enter(crew, context.waker());
            self.0.state.lock().begin_alone(birth);
            let poll = future.as_mut().poll(&mut Context::from_waker(&self.waker(birth)));
            self.0.state.lock().end_poll();
            self.leave(crew);
            poll
        })
        .await
    }

    /// Begins a poll of the crew. Returns how many tasks it may poll before yielding.
    fn enter(&self, crew: TaskGroup, waker: &Waker) -> u64 {
        self.0.clock.begin_poll();
        POLLED.set(Some(crew));
        let state = &mut *self.0.state.lock();
        let CrewState { waker: known, is_called, .. } = &mut state.crews[crew.0];
        *is_called = true;
        if known.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            *known = Some(waker.clone());
        }
        1 + state.chance.below(STRETCH_MAX)
    }

    fn leave(&self, crew: TaskGroup) {
        idle::wake_drivers();
        self.0.clock.end_poll();
        POLLED.set(None);
        let CrewState { ready, waker, is_called } = &mut self.0.state.lock().crews[crew.0];
        *is_called = !ready.is_empty();
        if let Some(waker) = waker
            && *is_called
        {
            waker.wake_by_ref();
        }
    }

    #[allow(unsafe_code, reason = "the vtable functions treat the pointer as a number and never dereference it")]
    fn waker(&self, birth: u32) -> Waker {
        let number = u64::from(self.0.world) << 32 | u64::from(birth);
        unsafe { Waker::new(without_provenance(number as usize), &BY_NUMBER) }
    }

    pub(crate) fn heaps(&self) -> &Heaps {
        &self.0.heaps
    }

    pub(crate) fn stop_stalls(&self) {
        self.0.state.lock().stalls = None;
    }

    /// A weak reference, to detect a leaked world.
    pub(crate) fn ghost(&self) -> Weak<Shared> {
        Arc::downgrade(&self.0)
    }

    pub(crate) fn count(&self, crew: TaskGroup) -> usize {
        self.0
            .state
            .lock()
            .tasks
            .iter()
            .filter(|task| task.crew == crew && !matches!(task.future, Progress::Over))
            .count()
    }

    /// Task polls so far.
    pub(crate) fn polls(&self) -> u64 {
        self.0.state.lock().polls
    }

    /// Discards the state and wake-ups of a poll that panicked.
    pub(crate) fn forget_poll(&self) {
        self.0.clock.end_poll();
        POLLED.set(None);
        let state = &mut *self.0.state.lock();
        state.polled = None;
        state.woken.clear();
    }

    /// Drops all tasks at the end of a run.
    pub(crate) fn clear(&self) {
        HERE.set(None);
        self.drop_tasks(|_| true);
    }

    fn drop_tasks(&self, which: impl Fn(TaskGroup) -> bool) {
        let births = self.0.state.lock().tasks.len();
        for birth in 0..births {
            let future = self.0.state.lock().end_task(birth, &which);
            // Outside the lock, because dropping it may wake a task.
            drop(future);
        }
    }
}

impl State {
    fn add_crew(&mut self) -> TaskGroup {
        self.crews.push(CrewState { ready: vec![], waker: None, is_called: true });
        TaskGroup(self.crews.len() - 1)
    }

    fn add_task(&mut self, crew: TaskGroup, future: Progress) -> u32 {
        self.tasks.push(Task { crew, is_ready: false, stalled_until: None, blocks: 0, future });
        u32::try_from(self.tasks.len() - 1).unwrap_or(u32::MAX)
    }

    fn wake(&mut self, birth: u32) {
        if self.polled.is_some() { self.woken.push(birth) } else { self.call(birth) }
    }

    fn begin_poll(&mut self, birth: u32) {
        self.polled = Some(birth);
        self.polls += 1;
    }

    fn end_poll(&mut self) {
        self.polled = None;
        let mut woken = std::mem::take(&mut self.woken);
        if woken.len() > 1 {
            woken.sort_unstable();
        }
        woken.drain(..).for_each(|birth| self.call(birth));
        self.woken = woken;
    }

    /// Schedules the task.
    fn call(&mut self, birth: u32) {
        let Some(task) = self.tasks.get_mut(birth as usize) else { return };
        if matches!(task.future, Progress::Over) || std::mem::replace(&mut task.is_ready, true) {
            return;
        }
        let crew = &mut self.crews[task.crew.0];
        crew.ready.push(birth);
        if let Some(waker) = &crew.waker
            && !std::mem::replace(&mut crew.is_called, true)
        {
            waker.wake_by_ref();
        }
    }

    /// Begins a poll of a crew's only task.
    fn begin_alone(&mut self, birth: u32) {
        let task = &mut self.tasks[birth as usize];
        task.is_ready = false;
        self.crews[task.crew.0].ready.clear();
        self.begin_poll(birth);
    }

    /// One of the crew's tasks that are ready, to be polled now.
    fn next(&mut self, crew: TaskGroup, tasks: &Tasks) -> Option<(u32, Body)> {
        loop {
            let ready = &mut self.crews[crew.0].ready;
            let place = match ready.len() {
                0 => return None,
                1 => 0,
                count => self.chance.below(count as u64) as usize,
            };
            let birth = ready.swap_remove(place);
            let task = &mut self.tasks[birth as usize];
            task.is_ready = false;
            if 0 < task.blocks {
                continue;
            }
            if let Some(until) = task.stalled_until {
                if tasks.0.clock.now() < until {
                    continue;
                }
                task.stalled_until = None;
            } else if let Some(stall) = self.stalls.as_mut().filter(|_| crew.0 != WORLD_CREW).and_then(Stalls::next) {
                let until = tasks.0.clock.now() + stall;
                task.stalled_until = Some(until);
                tasks.0.clock.wake_at(until, &tasks.waker(birth));
                continue;
            }
            match std::mem::replace(&mut task.future, Progress::IsPolled) {
                Progress::Waits(future) => {
                    self.begin_poll(birth);
                    return Some((birth, future));
                }
                other => task.future = other,
            }
        }
    }

    /// Stores a task's state after a poll.
    fn put_back(&mut self, (birth, left): (u32, Progress)) {
        self.tasks[birth as usize].future = left;
        self.end_poll();
    }

    fn end_task(&mut self, birth: usize, which: impl Fn(TaskGroup) -> bool) -> Progress {
        let task = &mut self.tasks[birth];
        if which(task.crew) { std::mem::replace(&mut task.future, Progress::Over) } else { Progress::Over }
    }
}

/// Called with a task's panic message and location. If `None`, the whole run panics.
pub(crate) type OnPanic = Option<Box<dyn Fn(String) + Send>>;

/// A crew, as a task of madsim.
struct Running {
    tasks: Tasks,
    /// The node's name.
    name: String,
    crew: TaskGroup,
    life: Life,
    on_panic: OnPanic,
}

impl Running {
    /// Polls one task and returns its new state.
    fn poll_one(&self, birth: u32, mut body: Body) -> Progress {
        let waker = self.tasks.waker(birth);
        let context = &mut Context::from_waker(&waker);
        let Some(on_panic) = &self.on_panic else { return after(body.as_mut().poll(context), body) };
        match caught(|| body.as_mut().poll(context)) {
            Ok(poll) => after(poll, body),
            Err(panic) => {
                on_panic(panic);
                Progress::Over
            }
        }
    }
}

fn after(poll: Poll<()>, body: Body) -> Progress {
    if poll.is_pending() { Progress::Waits(body) } else { Progress::Over }
}

impl Future for Running {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Running { tasks, crew, life, .. } = &*self;
        let stretch = tasks.enter(*crew, context.waker());
        let mut last = None;
        for _ in 0..stretch {
            let next = {
                let state = &mut *tasks.0.state.lock();
                if let Some(last) = last.take() {
                    state.put_back(last);
                }
                if life.is_on() { state.next(*crew, tasks) } else { None }
            };
            let Some((birth, body)) = next else { break };
            last = Some((birth, self.poll_one(birth, body)));
        }
        if let Some(last) = last {
            tasks.0.state.lock().put_back(last);
        }
        tasks.leave(*crew);
        Poll::Pending
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let waker = self.tasks.0.state.lock().crews[self.crew.0].waker.take();
        drop(waker);
        let crew = self.crew.0;
        self.tasks.heaps().measure(&self.name, || self.tasks.drop_tasks(|of| of.0 == crew));
        idle::wake_drivers();
    }
}

/// Wakers that are numbers: the world's in the upper half, the task's in the lower.
static BY_NUMBER: RawWakerVTable =
    RawWakerVTable::new(|number| RawWaker::new(number, &BY_NUMBER), wake, wake, |_number| ());

pub(crate) fn is_task_waker(waker: &Waker) -> bool {
    std::ptr::eq(waker.vtable(), &BY_NUMBER)
}

fn wake(number: *const ()) {
    let number = number.addr() as u64;
    HERE.with_borrow(|here| {
        if let Some(tasks) = here
            && number >> 32 == u64::from(tasks.0.world)
        {
            tasks.0.state.lock().wake(number as u32);
        }
    });
}
