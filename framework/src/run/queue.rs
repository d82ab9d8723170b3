//! The ready queue of one running controller: which object is reconciled next, and when. Namespaces take turns, and within
//! each it is first come, first served; an object never runs twice at once; a slow object holds up no other, and a namespace
//! full of slow objects no other namespace.
//!
//! * Triggers come before retries, but one start in four is a retry's if one waits.
//! * A run that lasts longer than [`STEPS_ASIDE`] leaves its slot to others. As many runs as there are slots may have
//!   stepped aside, so that at most twice as many run at once. The objects of one namespace leave an eighth of that to others.
//! * An object whose last run took longer than [`SLOW`] is known to be slow for [`REMEMBERED`]. At most half as many of them
//!   run at once as there are slots.
//! * A run that has released its slot counts for none of these limits, and never makes its object slow.

use std::{
    collections::{HashMap, VecDeque},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use futures::Stream;
use kube::{Resource, runtime::reflector::ObjectRef};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_util::time::{DelayQueue, delay_queue};

use super::workqueue::{SPARE_CAPACITY, WorkQueue};
use crate::backoff::LONGEST_WAIT;

/// After this time a run leaves its slot to others. Most runs are shorter by far.
pub(super) const STEPS_ASIDE: Duration = Duration::from_millis(500);
/// An object whose run takes this long is slow.
pub(super) const SLOW: Duration = Duration::from_secs(5);
/// An object counts as slow for this long after its last slow run; longer than the longest back-off.
const REMEMBERED: Duration = Duration::from_secs(600);
/// The lanes: triggers and retries, each for quick and for slow objects.
const TRIGGERED: usize = 0;
const RETRIES: usize = 1;
const SLOW_TRIGGERED: usize = 2;
const SLOW_RETRIES: usize = 3;

/// The order of the lanes at each start: one in four is a retry's, so that nothing starves.
const TURNS: [[usize; 4]; 8] = {
    const TRIGGER: [usize; 4] = [TRIGGERED, SLOW_TRIGGERED, RETRIES, SLOW_RETRIES];
    const RETRY: [usize; 4] = [RETRIES, SLOW_RETRIES, SLOW_TRIGGERED, TRIGGERED];
    const SLOW_RETRY: [usize; 4] = [SLOW_RETRIES, RETRIES, SLOW_TRIGGERED, TRIGGERED];
    [
        TRIGGER, TRIGGER, TRIGGER, RETRY, TRIGGER, TRIGGER, TRIGGER, SLOW_RETRY,
    ]
};

type Name<K> = Arc<ObjectRef<K>>;

/// The queue. Cheap to clone: all clones are one queue.
pub(super) struct ReadyQueue<K: Resource<DynamicType = ()>>(Arc<Mutex<Lanes<K>>>);

impl<K: Resource<DynamicType = ()>> Clone for ReadyQueue<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// How a run ended, as far as its object is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ran {
    Worked,
    /// The reconcile may have been postponed (a back-off, no lease), so its duration proves nothing.
    PutOff,
}

struct Lanes<K: Resource<DynamicType = ()>> {
    slots: usize,
    /// The lane of each waiting object. An entry in another lane is a leftover from before its trigger.
    waiting: HashMap<Name<K>, usize>,
    lanes: [Lane<K>; 4],
    running: HashMap<Name<K>, ActiveRun>,
    /// The runs that have released their slot. Kept apart, because each start walks through `running`.
    released: HashMap<Name<K>, ActiveRun>,
    timers: DelayQueue<Name<K>>,
    timer_keys: HashMap<Name<K>, delay_queue::Key>,
    /// When the last slow run of an object ended.
    known_slow: HashMap<Name<K>, Instant>,
    turn: usize,
    waker: Option<Waker>,
}

/// Objects that wait. Namespaces take turns.
struct Lane<K: Resource<DynamicType = ()>> {
    turns: VecDeque<Option<String>>,
    queues: HashMap<Option<String>, VecDeque<Name<K>>>,
}

impl<K: Resource<DynamicType = ()>> Lane<K> {
    fn new() -> Self {
        Self {
            turns: VecDeque::new(),
            queues: HashMap::new(),
        }
    }

    fn push(&mut self, name: Name<K>) {
        let queue = self.queues.entry(name.namespace.clone()).or_default();
        if queue.is_empty() {
            self.turns.push_back(name.namespace.clone());
        }
        queue.push_back(name);
    }

    /// Takes the first object of the namespace whose turn it is. A namespace without `room` keeps its turn; an object that
    /// has left this lane (not `waiting`) is dropped.
    fn pop(
        &mut self,
        room: impl Fn(Option<&str>) -> bool,
        waiting: impl Fn(&Name<K>) -> bool,
    ) -> Option<Name<K>> {
        let mut at = 0;
        while let Some(namespace) = self.turns.get(at) {
            if !room(namespace.as_deref()) {
                at += 1;
                continue;
            }
            let namespace = self.turns.remove(at)?;
            let queue = self.queues.get_mut(&namespace)?;
            let first = std::iter::from_fn(|| queue.pop_front()).find(&waiting);
            if queue.is_empty() {
                self.queues.remove(&namespace);
            } else {
                self.turns.push_back(namespace);
            }
            if first.is_some() {
                return first;
            }
        }
        None
    }
}

struct ActiveRun {
    started: Instant,
    known_slow: bool,
    aside: bool,
    /// Triggered meanwhile: it runs once more.
    again: bool,
}

impl<K: Resource<DynamicType = ()>> ReadyQueue<K> {
    /// An empty queue with this number of slots.
    pub(super) fn new(slots: u16) -> Self {
        Self(Arc::new(Mutex::new(Lanes {
            slots: usize::from(slots.max(1)),
            waiting: HashMap::new(),
            lanes: std::array::from_fn(|_| Lane::new()),
            running: HashMap::new(),
            released: HashMap::new(),
            timers: DelayQueue::new(),
            timer_keys: HashMap::new(),
            known_slow: HashMap::new(),
            turn: 0,
            waker: None,
        })))
    }

    /// The objects to reconcile, each at the moment when it may start. Never ends.
    pub(super) fn admit(&self, triggers: WorkQueue<K>) -> Admission<K> {
        Admission {
            queue: self.clone(),
            triggers,
            wake_up: None,
        }
    }

    /// Frees the slot of a run that continues.
    pub(super) fn release_slot(&self, object: &ObjectRef<K>) {
        let mut lanes = self.0.lock();
        if let Some((name, run)) = lanes.running.remove_entry(object) {
            lanes.released.insert(name, run);
            if let Some(waker) = lanes.waker.take() {
                waker.wake();
            }
        }
    }

    /// Frees the slot of a run and requeues its object after `retry`.
    pub(super) fn finish_run(&self, object: &ObjectRef<K>, ran: Ran, retry: Option<Duration>) {
        let mut lanes = self.0.lock();
        let held = lanes.running.remove_entry(object);
        let had_slot = held.is_some();
        let Some((name, run)) = held.or_else(|| lanes.released.remove_entry(object)) else {
            return;
        };
        if lanes.released.is_empty() {
            lanes.released.shrink_to(SPARE_CAPACITY);
        }
        if had_slot && run.started.elapsed() >= SLOW {
            lanes.known_slow.insert(Arc::clone(&name), Instant::now());
        } else if ran == Ran::Worked {
            lanes.known_slow.remove(&name);
        }
        if run.again {
            lanes.enqueue(name, true);
        } else if let Some(retry) = retry {
            let key = lanes.timers.insert(Arc::clone(&name), retry.min(LONGEST_WAIT));
            if let Some(old) = lanes.timer_keys.insert(name, key) {
                lanes.timers.try_remove(&old);
            }
        }
        if let Some(waker) = lanes.waker.take() {
            waker.wake();
        }
    }
}

impl<K: Resource<DynamicType = ()>> Lanes<K> {
    fn is_slow(&mut self, name: &Name<K>) -> bool {
        match self.known_slow.get(name) {
            None => false,
            Some(since) if since.elapsed() < REMEMBERED => true,
            Some(_) => {
                self.known_slow.remove(name);
                false
            }
        }
    }

    fn enqueue(&mut self, name: Name<K>, triggered: bool) {
        let run = self.running.get_mut(&name);
        if let Some(run) = run.or_else(|| self.released.get_mut(&name)) {
            run.again = true;
            return;
        }
        let lane = match (self.is_slow(&name), triggered) {
            (true, true) => SLOW_TRIGGERED,
            (true, false) => SLOW_RETRIES,
            (false, true) => TRIGGERED,
            (false, false) => RETRIES,
        };
        match self.waiting.get(&name).copied() {
            // A trigger may be the repair: it need not wait with the retries.
            Some(RETRIES | SLOW_RETRIES) if triggered => {}
            Some(_) => return,
            None => {}
        }
        self.waiting.insert(Arc::clone(&name), lane);
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.push(name);
        }
    }

    fn pop(&mut self, lane: usize) -> Option<Name<K>> {
        let Self {
            slots,
            waiting,
            lanes,
            running,
            ..
        } = self;
        let most = 2 * *slots - *slots / 4;
        // Fewer run than one namespace may have: no need to count.
        let any_has_room = running.len() < most;
        let room = |namespace: Option<&str>| {
            let here = |name: &&Name<K>| name.namespace.as_deref() == namespace;
            any_has_room || running.keys().filter(here).count() < most
        };
        let name = lanes
            .get_mut(lane)?
            .pop(room, |name| waiting.get(name) == Some(&lane))?;
        waiting.remove(&name);
        if waiting.is_empty() {
            waiting.shrink_to(SPARE_CAPACITY);
        }
        Some(name)
    }

    /// Moves long runs out of their slots. Returns when the next run will step aside, if that may free a slot.
    fn step_aside(&mut self, now: Instant) -> Option<Instant> {
        let mut room = self
            .slots
            .saturating_sub(self.running.values().filter(|r| r.aside).count());
        let mut next: Option<Instant> = None;
        for run in self.running.values_mut().filter(|r| !r.aside) {
            let at = run.started + STEPS_ASIDE;
            if at > now {
                next = Some(next.map_or(at, |n| n.min(at)));
            } else if room > 0 {
                run.aside = true;
                room -= 1;
            }
        }
        next.filter(|_| room > 0)
    }

    /// The next object that may start.
    fn start_next(&mut self, now: Instant) -> Option<Name<K>> {
        let holding = self.running.values().filter(|r| !r.aside).count();
        if holding >= self.slots {
            return None;
        }
        let slow = self.running.values().filter(|r| r.known_slow).count();
        let room_for_slow = slow < (self.slots / 2).max(1);
        let turn = *TURNS.get(self.turn % TURNS.len())?;
        let mut open = turn
            .iter()
            .filter(|lane| room_for_slow || ![SLOW_TRIGGERED, SLOW_RETRIES].contains(*lane));
        let name = open.find_map(|lane| self.pop(*lane))?;
        self.turn = self.turn.wrapping_add(1);
        if let Some(timer) = self.timer_keys.remove(&name) {
            self.timers.try_remove(&timer);
        }
        let known_slow = self.is_slow(&name);
        let run = ActiveRun {
            started: now,
            known_slow,
            aside: false,
            again: false,
        };
        self.running.insert(Arc::clone(&name), run);
        Some(name)
    }
}

/// The stream of the objects that may start.
pub(super) struct Admission<K: Resource<DynamicType = ()>> {
    queue: ReadyQueue<K>,
    triggers: WorkQueue<K>,
    wake_up: Option<Pin<Box<Sleep>>>,
}

impl<K: Resource<DynamicType = ()>> Stream for Admission<K> {
    type Item = ObjectRef<K>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let triggered = this.triggers.take_all(cx.waker());
        let mut lanes = this.queue.0.lock();
        lanes.waker = Some(cx.waker().clone());
        for mut name in triggered {
            // The name may live as long as a timer; a uid and a resourceVersion would only take memory.
            name.extra = Default::default();
            lanes.enqueue(Arc::new(name), true);
        }
        while let Poll::Ready(Some(due)) = lanes.timers.poll_expired(cx) {
            let name = due.into_inner();
            lanes.timer_keys.remove(&name);
            lanes.enqueue(name, false);
        }
        loop {
            let now = Instant::now();
            let next_aside = lanes.step_aside(now);
            if let Some(name) = lanes.start_next(now) {
                return Poll::Ready(Some(ObjectRef::clone(&name)));
            }
            let Some(at) = next_aside.filter(|_| !lanes.waiting.is_empty()) else {
                return Poll::Pending;
            };
            let wake_up = this.wake_up.get_or_insert_with(|| Box::pin(sleep_until(at)));
            if wake_up.deadline() != at {
                wake_up.as_mut().reset(at);
            }
            ready!(wake_up.as_mut().poll(cx));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};
    use k8s_openapi::api::core::v1::ConfigMap;

    use super::*;

    struct Story {
        queue: ReadyQueue<ConfigMap>,
        triggers: WorkQueue<ConfigMap>,
        admission: Admission<ConfigMap>,
    }

    fn name(name: &str) -> ObjectRef<ConfigMap> {
        ObjectRef::new(name).within("ns")
    }

    impl Story {
        fn new(slots: u16) -> Self {
            let (queue, triggers) = (ReadyQueue::new(slots), WorkQueue::default());
            let admission = queue.admit(triggers.clone());
            Self {
                queue,
                triggers,
                admission,
            }
        }

        fn push(&self, names: &[&str]) {
            for each in names {
                self.triggers.push(name(each));
            }
        }

        fn started(&mut self) -> Vec<String> {
            std::iter::from_fn(|| self.admission.next().now_or_never().flatten())
                .map(|r| r.name)
                .collect()
        }

        fn done(&self, names: &[&str]) {
            for each in names {
                self.queue.finish_run(&name(each), Ran::Worked, None);
            }
        }

        async fn pass(&self, time: Duration) {
            tokio::time::advance(time).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn objects_run_in_the_order_of_their_triggers_and_none_twice_at_once() {
        let mut story = Story::new(2);
        story.push(&["c", "a", "b", "a"]);
        assert_eq!(story.started(), ["c", "a"]);
        story.push(&["a", "d", "a"]);
        assert_eq!(story.started(), Vec::<String>::new());
        story.done(&["a"]);
        // its second run waits behind those that came before
        assert_eq!(story.started(), ["b"]);
        story.done(&["b", "c"]);
        assert_eq!(story.started(), ["d", "a"]);
        story.done(&["a", "d"]);
        assert_eq!(story.started(), Vec::<String>::new());
    }

    #[tokio::test(start_paused = true)]
    async fn triggers_come_before_retries_which_do_not_starve() {
        let mut story = Story::new(1);
        let second = Some(Duration::from_secs(1));
        for each in ["r1", "r2"] {
            story.push(&[each]);
            assert_eq!(story.started(), [each]);
            story.queue.finish_run(&name(each), Ran::Worked, second);
        }
        story.pass(Duration::from_secs(2)).await;
        story.push(&["a", "b", "c", "d", "e", "f", "g"]);
        let mut order = Vec::new();
        while let Some(next) = story.started().pop() {
            story.done(&[&next]);
            order.push(next);
        }
        // (two runs were before them)
        assert_eq!(order, ["a", "r1", "b", "c", "d", "r2", "e", "f", "g"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_run_that_lasts_leaves_its_slot_to_others() {
        let mut story = Story::new(2);
        story.push(&["h1", "h2", "h3", "h4", "h5", "good"]);
        assert_eq!(story.started(), ["h1", "h2"]);
        story.pass(STEPS_ASIDE).await;
        assert_eq!(story.started(), ["h3", "h4"]);
        // twice as many as there are slots, and no more
        story.pass(STEPS_ASIDE * 10).await;
        assert_eq!(story.started(), Vec::<String>::new());
        story.pass(Duration::from_secs(60)).await;
        story.done(&["h1", "h2"]);
        assert_eq!(story.started(), ["h5", "good"]);
    }

    #[tokio::test(start_paused = true)]
    async fn objects_known_to_be_slow_hold_half_of_the_slots_and_their_repair_comes_first() {
        let mut story = Story::new(4);
        let slow = ["s1", "s2", "s3", "s4"];
        story.push(&slow);
        assert_eq!(story.started(), slow);
        story.pass(Duration::from_secs(60)).await;
        for (n, each) in (1..).zip(slow) {
            let retry = Duration::from_millis(200 * n);
            story.queue.finish_run(&name(each), Ran::Worked, Some(retry));
            story.pass(Duration::from_millis(1)).await;
        }
        story.pass(Duration::from_secs(1)).await;
        assert_eq!(story.started(), ["s1", "s2"], "half of the slots");
        story.pass(Duration::from_secs(30)).await;
        story.push(&["good", "better", "s4"]);
        assert_eq!(story.started(), ["good", "better"]);
        story.done(&["good", "better", "s1"]);
        // what was only put off is as slow as before, what ends quickly is not
        assert_eq!(story.started(), ["s4"]);
        story
            .queue
            .finish_run(&name("s4"), Ran::PutOff, Some(Duration::from_secs(3_600)));
        assert_eq!(story.started(), ["s3"]);
        story.done(&["s2", "s3"]);
        story.push(&["s1", "s2", "s3", "s4"]);
        // s3 ended quickly
        let mut started = story.started();
        started.sort();
        assert_eq!(started, ["s1", "s2", "s3"].map(str::to_owned), "{started:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn namespaces_take_turns() {
        let mut story = Story::new(1);
        story.push(&["a", "b", "c", "d"]);
        story.triggers.push(ObjectRef::new("x").within("other"));
        story.triggers.push(ObjectRef::new("y").within("other"));
        let mut order = Vec::new();
        while let Some(next) = story.started().pop() {
            let namespace = if ["x", "y"].contains(&next.as_str()) {
                "other"
            } else {
                "ns"
            };
            let object = ObjectRef::new(&next).within(namespace);
            story.queue.finish_run(&object, Ran::Worked, None);
            order.push(next);
        }
        assert_eq!(order, ["a", "x", "b", "y", "c", "d"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_namespace_full_of_objects_that_hang_leaves_room_for_others() {
        let mut story = Story::new(8);
        let names: Vec<String> = (0..1_000).map(|n| format!("h{n}")).collect();
        story.push(&names.iter().map(String::as_str).collect::<Vec<_>>());
        let mut hanging = story.started().len();
        for _ in 0..5 {
            story.pass(STEPS_ASIDE).await;
            hanging += story.started().len();
        }
        assert_eq!(hanging, 14, "of 16");
        for each in ["good", "better"] {
            story.triggers.push(ObjectRef::new(each).within("other"));
        }
        assert_eq!(story.started(), ["good", "better"]);
        assert_eq!(story.started(), Vec::<String>::new());
    }

    #[tokio::test(start_paused = true)]
    async fn a_retry_comes_in_time_and_a_trigger_replaces_it() {
        let mut story = Story::new(1);
        story.push(&["a"]);
        story.started();
        story
            .queue
            .finish_run(&name("a"), Ran::Worked, Some(Duration::from_secs(10)));
        story.pass(Duration::from_secs(9)).await;
        assert_eq!(story.started(), Vec::<String>::new());
        story.pass(Duration::from_millis(1_001)).await;
        assert_eq!(story.started(), ["a"]);
        story
            .queue
            .finish_run(&name("a"), Ran::Worked, Some(Duration::MAX));
        story.push(&["a"]);
        assert_eq!(story.started(), ["a"]);
        story.queue.finish_run(&name("a"), Ran::Worked, None);
        story.pass(Duration::from_secs(10_000_000)).await;
        assert_eq!(story.started(), Vec::<String>::new());
    }
}
