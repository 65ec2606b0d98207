//! Decides whether a difference is real, and shrinks its program to the requests that cause it.

use serde_json::{Value, json};

use crate::compare::{Difference, compare};
use crate::intended::Intended;
use crate::program::file::Case;
use crate::program::{Program, Reply, Step, scope};
use crate::session::{Error, Pace};
use crate::wire::error_codes;

/// How often the reference must give a response before the subject is judged by it, in two rounds. A response that is
/// one of two by chance passes the first one time in 32, which is too often for thousands of programs.
const CONFIRMING_RUNS: [usize; 2] = [5, 10];
/// Each attempt to shrink runs a program once or twice.
const ATTEMPTS_MAX: usize = 150;

/// Runs programs, each from a clean state as far as its own names go.
pub trait Broker {
    /// Returns a normalized reply for each request.
    ///
    /// # Errors
    /// If the broker cannot be reached at the start, or a request cannot be encoded.
    fn run(&mut self, program: &Program, pace: Pace) -> Result<Vec<Reply>, Error>;
}

/// A difference, with the program that shows it.
#[derive(Clone, Debug)]
pub struct Finding {
    /// With the reference's replies.
    pub case: Case,
    pub actual: Vec<Reply>,
    pub difference: Difference,
}

/// Runs a program several times, and returns the replies with whatever differed between the runs marked as varying.
///
/// # Errors
/// See [`Broker::run`].
pub fn record(reference: &mut dyn Broker, program: &Program, runs: usize) -> Result<Vec<Reply>, Error> {
    let mut agreed = reference.run(program, Pace::Careful)?;
    for _ in 1..runs {
        let mut is_state_known = true;
        for ((step, agreed), other) in program.steps.iter().zip(&mut agreed).zip(reference.run(program, Pace::Careful)?)
        {
            let is_same = *agreed == other;
            let has_same_outcome =
                agreed.waited == other.waited && error_codes(&agreed.body) == error_codes(&other.body);
            if is_state_known && has_same_outcome {
                mark_varying(&mut agreed.body, &other.body);
            } else {
                *agreed = Reply::new(Reply::VARIES);
            }
            is_state_known &= is_same || step.is_read_only();
        }
    }
    Ok(agreed)
}

fn mark_varying(agreed: &mut Value, other: &Value) {
    match (&mut *agreed, other) {
        (one, other) if one == other => {}
        (Value::Object(fields), Value::Object(others)) => {
            for name in others.keys() {
                fields.entry(name).or_insert(Value::Null);
            }
            let absent = json!(Reply::VARIES);
            fields.iter_mut().for_each(|(name, value)| mark_varying(value, others.get(name).unwrap_or(&absent)));
        }
        // Lists are paired by the identity of their elements, which may be what varies.
        _ => *agreed = json!(Reply::VARIES),
    }
}

/// Confirms that `program` shows a difference with the signature of `suspected`, and shrinks it. Returns none if the
/// difference was a matter of timing or chance.
///
/// # Errors
/// See [`Broker::run`].
pub fn investigate(
    reference: &mut dyn Broker,
    subject: &mut dyn Broker,
    intended: &Intended,
    case: &Case,
    suspected: &Difference,
) -> Result<Option<Finding>, Error> {
    let mut search = Search { reference, subject, intended, name: &case.name, signature: suspected.signature() };
    // A response that is held back depends on later requests too.
    let steps = &case.program.steps;
    let is_last = |step: &Step| !step.is_pipelined;
    let end = steps[suspected.step..].iter().position(is_last).filter(|_| !steps[suspected.step].may_wait());
    let program = Program { steps: steps[..end.map_or(steps.len(), |end| suspected.step + end + 1)].to_vec() };
    let Some(finding) = search.check(&program, 1)? else { return Ok(None) };
    let small = search.shrink(finding)?;
    match search.confirm(&small)? {
        None if small != program => search.confirm(&program),
        confirmed => Ok(confirmed),
    }
}

/// For a difference that did not repeat: confirms that the reference never responds as the subject did in `actual`.
///
/// # Errors
/// See [`Broker::run`].
pub fn confirm_once(
    reference: &mut dyn Broker,
    intended: &Intended,
    case: &Case,
    actual: &[Reply],
    suspected: &Difference,
) -> Result<Option<Finding>, Error> {
    let expected = record(reference, &case.program, CONFIRMING_RUNS[0])?;
    let differences = compare(&case.program, &expected, actual, intended).differences;
    let difference = differences.into_iter().find(|difference| difference.signature() == suspected.signature());
    let case = Case { expected: Some(expected), ..case.clone() };
    Ok(difference.map(|difference| Finding { case, actual: actual.to_vec(), difference }))
}

struct Search<'a> {
    reference: &'a mut dyn Broker,
    subject: &'a mut dyn Broker,
    intended: &'a Intended,
    name: &'a str,
    signature: String,
}

impl Search<'_> {
    fn confirm(&mut self, program: &Program) -> Result<Option<Finding>, Error> {
        let [first, second] = CONFIRMING_RUNS;
        if self.check(program, first)?.is_none() { Ok(None) } else { self.check(program, second) }
    }

    fn check(&mut self, program: &Program, reference_runs: usize) -> Result<Option<Finding>, Error> {
        let actual = self.subject.run(program, Pace::Careful)?;
        let expected = record(self.reference, program, reference_runs)?;
        Ok(self.finding(program, expected, actual))
    }

    fn finding(&self, program: &Program, expected: Vec<Reply>, actual: Vec<Reply>) -> Option<Finding> {
        let differences = compare(program, &expected, &actual, self.intended).differences;
        let difference = differences.into_iter().find(|difference| difference.signature() == self.signature)?;
        let case = Case { name: self.name.to_owned(), program: program.clone(), expected: Some(expected) };
        Some(Finding { case, actual, difference })
    }

    /// Removes runs of requests, longest first, then elements of their arrays.
    fn shrink(&mut self, finding: Finding) -> Result<Program, Error> {
        let mut program = finding.case.program;
        let mut attempts = 0..ATTEMPTS_MAX;
        let mut length = program.steps.len().div_ceil(2);
        while length > 0 {
            // From the end, because later requests depend on earlier ones.
            let mut end = program.steps.len().saturating_sub(1);
            while end > 0 && attempts.next().is_some() {
                let mut smaller = program.clone();
                let start = end.saturating_sub(length);
                smaller.steps.drain(start..end);
                if let Some(before) = start.checked_sub(1) {
                    smaller.steps[before].is_pipelined &= program.steps[end - 1].is_pipelined;
                }
                if self.still_differs(&smaller)? {
                    program = smaller;
                }
                end = start;
            }
            length /= 2;
        }
        for index in 0..program.steps.len() {
            let mut choice = 0;
            while let Some(step) = simplified(&program.steps[index], choice).filter(|_| attempts.next().is_some()) {
                let mut smaller = program.clone();
                smaller.steps[index] = step;
                let is_allowed = scope::is_cluster_wide(&smaller.steps[index]) <= program.is_cluster_wide();
                if is_allowed && self.still_differs(&smaller)? {
                    program = smaller;
                } else {
                    choice += 1;
                }
            }
        }
        Ok(program)
    }

    fn still_differs(&mut self, program: &Program) -> Result<bool, Error> {
        let actual = self.subject.run(program, Pace::Fast)?;
        let expected = self.reference.run(program, Pace::Fast)?;
        Ok(self.finding(program, expected, actual).is_some())
    }
}

/// The step with the `choice`-th of its possible simplifications: no pipelining, or an array with one element fewer.
fn simplified(step: &Step, choice: usize) -> Option<Step> {
    let mut simpler = step.clone();
    let Some(mut choice) = choice.checked_sub(usize::from(step.is_pipelined)) else {
        simpler.is_pipelined = false;
        return Some(simpler);
    };
    remove_element(&mut simpler.request, &mut choice).then_some(simpler)
}

/// Removes the `skip`-th element of all arrays of several objects. Returns whether there are so many.
fn remove_element(value: &mut Value, skip: &mut usize) -> bool {
    match value {
        Value::Array(items) => {
            if items.len() > 1 && items[0].is_object() {
                if *skip < items.len() {
                    items.remove(*skip);
                    return true;
                }
                *skip -= items.len();
            }
            items.iter_mut().any(|item| remove_element(item, skip))
        }
        Value::Object(fields) => fields.values_mut().any(|field| remove_element(field, skip)),
        _ => false,
    }
}
