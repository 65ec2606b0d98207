"""Rewrites a Rust file so that one build has many mutants, of which the variable MUTANT selects one.

The body of a function becomes `if is(7) { mutated body } else { body }`. This relies on the layout that rustfmt gives.
"""

import re
from dataclasses import dataclass
from itertools import groupby

MODULE = """
#[allow(dead_code)]
mod mutant {
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};

    static SELECTED: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
    static HITS: [AtomicU64; 1 << 16] = [const { AtomicU64::new(0) }; 1 << 16];

    pub(crate) fn is(number: usize) -> bool {
        *SELECTED == Some(number)
    }

    /// Counts as the check of a planted bug, so `trial why --json` lists the events at which the mutant ran.
    pub(crate) fn act() {
        let bug = model::Bug::ALL[0];
        model::Planted::NONE.with(bug).has(bug);
    }

    pub(crate) fn reach(number: usize) {
        if SELECTED.is_none() && (HITS[number].fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two() {
            eprintln!("reached mutant {number}");
        }
    }
}
"""
"""Appended to the root of each mutated crate."""

OPENS_BLOCK = re.compile(r"^\s*(if|for|while|loop|\} else)\b.*\{$|(=>|\||else) \{$|^\s*\{$")

Position = tuple[int, int]
"""A line and a column, both from 1."""


@dataclass(frozen=True)
class Mutant:
    number: int
    name: str
    file: str
    function: tuple[Position, Position]
    span: tuple[Position, Position]
    replacement: str


def index(source: str, position: Position) -> int:
    line, column = position
    return sum(len(text) + 1 for text in source.split("\n")[: line - 1]) + column - 1


def indent(line: str) -> int:
    return len(line) - len(line.lstrip())


def statement_start(body: str, at: int) -> int:
    """The start of the innermost statement around `at`. A run that does not get there cannot show the mutant."""
    lines = body[: at + 1].split("\n")
    depth = indent(lines[-1])
    while len(lines) > 1:
        line, previous = lines.pop(), lines[-1]
        if line.strip() and indent(line) <= depth:
            depth = indent(line)
            follows = previous.endswith(";") and indent(previous) == depth
            is_first = OPENS_BLOCK.search(previous) and indent(previous) < depth
            if (follows or is_first) and "//" not in previous and "=>" not in line:
                return len("\n".join(lines))
    return 0


def switch_function(source: str, mutants: list[Mutant]) -> str:
    start, end = (index(source, position) for position in mutants[0].function)
    signature = re.compile(r"^[^/\n]*\bfn .*?\{$", re.MULTILINE | re.DOTALL).search(source, source.rfind("\n", 0, start) + 1)
    assert signature, mutants[0].name
    start, end = signature.end(), end - 1
    body = original = source[start:end]
    # The branches must have one type.
    before, after = ("Box::new({", "}) as Box<dyn Iterator<Item = _> + Send>") if "-> impl Iterator" in signature[0] else ("", "")
    branches, marks = "", []
    for mutant in mutants:
        first, last = (index(source, position) - start for position in mutant.span)
        at = statement_start(body, first)
        mutated = f"{body[:at]} crate::mutant::act();{body[at:first]}{mutant.replacement}{body[last:]}"
        branches += f"\n// mutant {mutant.number}\nif crate::mutant::is({mutant.number}) {{{before}{mutated}{after}}} else"
        marks.append((at, mutant.number))
    for at, number in sorted(marks, reverse=True):
        original = f"{original[:at]} crate::mutant::reach({number});{original[at:]}"
    return f"{source[:start]}{branches}\n// mutant none\n{{{before}{original}{after}}}{source[end:]}"


def switch(source: str, mutants: list[Mutant]) -> str:
    """The file with all its mutants. The last function comes first, so that the positions of the others hold."""
    for _, of_function in groupby(sorted(mutants, key=lambda one: one.function, reverse=True), key=lambda one: one.function):
        source = switch_function(source, list(of_function))
    return source


def mutant_at(switched: str, line: int) -> int | None:
    """The mutant whose branch has this line."""
    marks = re.findall(r"^// mutant (\w+)$", "\n".join(switched.split("\n")[:line]), re.MULTILINE)
    return int(marks[-1]) if marks and marks[-1].isdigit() else None
