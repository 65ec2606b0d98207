//! `trial lab grade`: builds a student's program, and runs the stages of its lab until one fails.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use miette::{IntoDiagnostic, WrapErr, bail, miette};
use parking_lot::Mutex;
use scenarios::internal::{Lab, RunsOn};
use trial::application::SEEDS_MAX;
use trial::quoted;

use super::folder::{self, Student};
use super::running::Running;
use super::verdict::{Failure, Grade, Graded, Outcome};
use super::{find, on_simulation, on_test};
use crate::commands::campaign::interrupt;
use crate::commands::test::program_from_any_folder;
use crate::commands::{Exit, print, print_stderr, write_file};

/// So that the last seed is a number too.
const FIRST_SEED_MAX: u64 = u64::MAX / 2;

#[derive(Args)]
#[command(after_help = "Grading builds and runs the student's program without a sandbox, with all your rights. Grade \
                        the work of others in a container or a virtual machine.\n\n\
                        The exit code is 0 if every graded stage passes, 1 if one fails, and 2 for bad input.")]
pub(super) struct Arguments {
    /// The student's folder. Grading writes into its folder runs/lab, and replaces the lab's files in its folder tests
    #[arg(value_name = "FOLDER", default_value = ".")]
    folder: PathBuf,
    /// The lab's number or a teacher's folder, in place of the one that the student's trial-lab.toml names
    #[arg(long, value_name = "LAB")]
    lab: Option<String>,
    /// Grade only this stage
    #[arg(long, value_name = "NAME")]
    stage: Option<String>,
    /// The number of seeds for each stage [default: what the lab says]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=SEEDS_MAX))]
    seeds: Option<u64>,
    /// The first seed
    #[arg(long, visible_alias = "seed", value_name = "S", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(..=FIRST_SEED_MAX))]
    from: u64,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
    /// Also write the grade as JUnit XML, with a test case for each stage
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// The program, in place of the build and the command of trial-lab.toml. It runs in the student's folder
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// What the stages of one grading share. The current directory is the student's folder.
pub(super) struct Grader<'a> {
    pub(super) lab: &'a Lab,
    /// The student's, as an absolute path.
    pub(super) folder: &'a Path,
    /// How printed commands call `trial`.
    pub(super) program: &'a str,
    pub(super) running: &'a Running,
    /// Says what takes long.
    pub(super) say: &'a (dyn Fn(&str) + Sync),
}

pub(super) fn grade(arguments: &Arguments) -> miette::Result<Exit> {
    let cannot_open = || format!("cannot open the folder {}", arguments.folder.display());
    let folder = arguments.folder.canonicalize().into_diagnostic().wrap_err_with(cannot_open)?;
    let student = Student::read(&arguments.folder)?;
    let (lab, reference) = match (&arguments.lab, &student.lab) {
        (Some(name), _) => find(name, Path::new(""))?,
        (None, Some(name)) => find(name, &folder)?,
        (None, None) => bail!(
            help = "grade a folder that `trial lab start` has written, or name the lab with --lab",
            "{} has no {} that names a lab",
            folder.display(),
            folder::FILE
        ),
    };
    let (stages, student) = (arguments.stages(&lab)?, arguments.with_command(&lab, student)?);
    let junit = arguments.junit.as_deref().map(std::path::absolute).transpose().into_diagnostic()?;
    let (program, running) = (program_from_any_folder(), Running::default());
    std::env::set_current_dir(&folder).into_diagnostic().wrap_err_with(cannot_open)?;

    let say = |text: &str| {
        if !arguments.json {
            print_stderr(text);
        }
    };
    let grader = Grader { lab: &lab, folder: &folder, program: &program, running: &running, say: &say };
    let graded = Mutex::new(None);
    let work = || *graded.lock() = Some(grader.grade(arguments, &stages, &student, &reference));
    interrupt::work(1, work, || running.interrupt())?;
    let Some(stages) = graded.into_inner().transpose()? else { unreachable!("the work has ended without a signal") };

    let grade = Grade { lab: &lab, stages };
    junit.iter().try_for_each(|path| write_file(path, grade.junit().as_bytes()))?;
    print(&if arguments.json { format!("{}\n", grade.json()) } else { grade.conclusion() });
    Ok(if grade.has_passed() { Exit::AsExpected } else { Exit::NotAsExpected })
}

impl<'a> Grader<'a> {
    fn grade(
        &self,
        arguments: &Arguments,
        stages: &Range<usize>,
        student: &Student,
        reference: &str,
    ) -> miette::Result<Vec<Graded<'a>>> {
        let show = |text: &str| {
            if !arguments.json {
                print(text);
            }
        };
        show(&format!("{}\n\n", self.lab.title));
        for (name, contents) in self.lab.tests() {
            write_if_changed(&self.folder.join("tests").join(name), &contents)?;
        }
        let built = match self.lab.runs_on {
            RunsOn::Test => on_test::build(self, student)?,
            RunsOn::Simulation => on_simulation::build(self)?,
        };
        let mut graded: Vec<Graded<'a>> = Vec::new();
        for index in stages.clone() {
            let (stage, began) = (&self.lab.stages[index], Instant::now());
            let seeds = arguments.from..arguments.from + arguments.seeds.unwrap_or(stage.seeds).min(SEEDS_MAX);
            let outcome = if graded.iter().all(Graded::has_passed) {
                let failure = match (&built, self.lab.runs_on) {
                    (Err(failure), _) => Some(failure.clone()),
                    (Ok(command), RunsOn::Test) => on_test::run(self, index, command, &seeds)?,
                    (Ok(command), RunsOn::Simulation) => on_simulation::run(self, stage, command, &seeds)?,
                };
                failure.map_or(Outcome::Passed, |failure| {
                    let seeds = failure.seed.map_or(seeds.clone(), |seed| seed..seed.saturating_add(1));
                    let again = self.command_line(arguments, reference, &stage.name, &seeds);
                    Outcome::Failed(Box::new(Failure { again, ..failure }))
                })
            } else {
                Outcome::Skipped
            };
            let one = Graded { stage, seeds, time: began.elapsed(), outcome };
            show(&one.line());
            graded.push(one);
        }
        Ok(graded)
    }

    /// An empty folder for the files of a build or a stage.
    pub(super) fn empty_folder(&self, name: &str) -> miette::Result<PathBuf> {
        let folder = self.folder.join("runs/lab").join(name);
        let removed = if folder.exists() { std::fs::remove_dir_all(&folder) } else { Ok(()) };
        let created = removed.and_then(|()| std::fs::create_dir_all(&folder));
        created.into_diagnostic().wrap_err_with(|| format!("cannot empty {}", folder.display()))?;
        Ok(folder)
    }

    /// The command that grades these seeds of a stage, from any folder.
    fn command_line(&self, arguments: &Arguments, reference: &str, stage: &str, seeds: &Range<u64>) -> String {
        let mut words = vec![format!("{} lab grade {}", self.program, quoted(self.folder.display()))];
        words.extend(arguments.lab.is_some().then(|| format!("--lab {}", quoted(reference))));
        words.push(format!("--stage {stage} --from {} --seeds {}", seeds.start, seeds.end - seeds.start));
        words.extend((!arguments.command.is_empty()).then(|| "--".into()));
        words.extend(arguments.command.iter().map(quoted));
        words.join(" ")
    }
}

impl Arguments {
    /// The indexes of those to grade.
    fn stages(&self, lab: &Lab) -> miette::Result<Range<usize>> {
        let Some(wanted) = &self.stage else { return Ok(0..lab.stages.len()) };
        let names: Vec<&str> = lab.stages.iter().map(|stage| stage.name.as_str()).collect();
        let unknown = || miette!(help = format!("choose from: {}", names.join(", ")), "the lab has no stage {wanted}");
        names.iter().position(|name| *name == wanted.as_str()).map(|index| index..index + 1).ok_or_else(unknown)
    }

    fn with_command(&self, lab: &Lab, student: Student) -> miette::Result<Student> {
        let command = self.command.clone();
        match (lab.runs_on, command.is_empty()) {
            (RunsOn::Simulation, false) => {
                bail!(help = "leave out the command", "this lab grades the crate in the folder")
            }
            (RunsOn::Test, true) if student.command.is_empty() => {
                bail!(help = format!("give it after --, or as `command` in {}", folder::FILE), "there is no command")
            }
            (RunsOn::Test, false) => Ok(Student { build: None, command, ..student }),
            (RunsOn::Test | RunsOn::Simulation, true) => Ok(student),
        }
    }
}

/// A file that is written again would be compiled again.
fn write_if_changed(path: &Path, contents: &[u8]) -> miette::Result<()> {
    if std::fs::read(path).is_ok_and(|old| old == contents) {
        return Ok(());
    }
    // It may be a symbolic link to a file elsewhere.
    let _it_may_be_missing = std::fs::remove_file(path);
    write_file(path, contents)
}
