"""Measures Trial and Apache Kafka on this machine, and prints the tables of bench/README.md."""

import argparse
import contextlib
import datetime
import fcntl
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
from typing import NoReturn

import machine
import report
import rows
import rules
import summary
import tables
from client import Client, Failed
from generators import JavaClients
from results import WINDOW_SECONDS_MIN, Results, Run
from schedule import Plan, Schedule
from systems import Tls, allow_files
from testbed import Tools

__all__ = ["Client", "main"]

PAGE = pathlib.Path(__file__).resolve().parent / "README.md"
WARM_UP_SECONDS = (rules.JVM_WARM_UP_SECONDS_MIN, 300)
FREE_GIGABYTES_MIN = 15
ROUNDS_MAX = 50
"""The most that the report accepts."""
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PATH_OPTIONS = ("--home", "--tools", "--jars", "--broker", "--report")
"""Left out of the published command."""


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return int(text)


def row_or_group(name: str) -> str:
    try:
        return name if name in rows.GROUPS else rows.named(name).name
    except KeyError:
        raise argparse.ArgumentTypeError(f"there is no row or group {name}; --help lists them") from None


def parse() -> argparse.Namespace:
    listing = [f"  {row.name:19}{row.label}{' (only with --only)' if row.name in rows.OPTIONAL else ''}" for row in rows.ROWS]
    epilog = "\n".join(["rows:", *listing, "", f"groups: {', '.join(rows.GROUPS)}", f"default with several nodes: {', '.join(rows.REPLICATED)}"])
    parser = argparse.ArgumentParser(
        prog="bench/run", description=__doc__, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False
    )
    add = parser.add_argument
    add("--write", action="store_true", help=f"put the tables into bench/{PAGE.name}; needs an idle machine")
    add("--merge", action="store_true", help="keep the saved results, and replace only the rows that this run measures")
    add("--read", action="store_true", help="measure nothing, and use the saved results")
    add("--quick", action="store_true", help="a smoke test: one round of one-second windows, without warm-up")
    add("--trial", action="store_true", help="for tuning: only Trial, one node, one round, without warm-up")
    add("--tls", action="store_true", help="one node, with TLS between it and `broker bench`; has its own results and tables")
    add("--nodes", type=positive, nargs="+", metavar="N", help="cluster sizes (default: 1)")
    add("--only", type=row_or_group, nargs="+", default=[], metavar="ROW", help="measure only these rows or groups")
    add("--systems", nargs="+", choices=rows.SYSTEMS, help="measure only these systems")
    add("--partitions", type=positive, nargs="+", default=[], metavar="N", help="partition counts of the plain produce rows (default: 1 100 1000)")
    add("--clients", nargs="+", choices=[rows.LIBRDKAFKA, rows.JAVA], help="clients of the transaction rows (default: both)")
    add("--rounds", type=positive, help=f"measurements of each row (default: {rules.ROUNDS_MIN}, the fewest that the noise test needs)")
    add("--seconds", type=positive, help=f"the counted window of each load (default: {WINDOW_SECONDS_MIN})")
    add(
        "--warm-up", type=int, nargs=2, metavar=("MIN", "MAX"), help="seconds: Kafka's minimum, and the cap (default: {} {})".format(*WARM_UP_SECONDS)
    )
    add("--records", type=positive, help="records of 1 KiB in a catch-up read (default: 500000)")
    add("--json", action="store_true", help="print the results as JSON instead of tables")
    add("--report", type=pathlib.Path, help="the directory for results and report (default: HOME/report; HOME/scratch with --quick or --trial)")
    add("--home", type=pathlib.Path, default="target/bench", help="the directory for the clusters' data (default: target/bench)")
    add("--tools", type=pathlib.Path, default="target/bench", help=argparse.SUPPRESS)
    add("--jars", type=pathlib.Path, default="target/bench/kafka", help=argparse.SUPPRESS)
    add("--broker", default="target/release/broker", help=argparse.SUPPRESS)
    options = parser.parse_args()

    is_short = options.quick or options.trial
    options.nodes = list(dict.fromkeys(options.nodes or [1]))
    systems = options.systems or ([rows.TRIAL, rows.TRIAL_OS] if options.trial else rows.SYSTEMS)
    options.systems = [system for system in rows.SYSTEMS if system in systems]
    options.rounds = options.rounds or (1 if is_short else rules.ROUNDS_MIN)
    options.seconds = options.seconds or (1 if options.quick else WINDOW_SECONDS_MIN)
    options.warm_up = options.warm_up or ((0, 0) if is_short else WARM_UP_SECONDS)
    options.records = options.records or (50_000 if options.quick else 500_000)
    options.report = options.report or options.home / ("scratch" if is_short else "report-tls" if options.tls else "report")
    if options.tls:
        options.only = options.only or list(rows.OVER_TLS)
        if options.nodes != [1] or not set(options.only) <= set(rows.OVER_TLS):
            parser.error(f"--tls measures one node, and these rows: {' '.join(rows.OVER_TLS)}")
    if options.rounds > ROUNDS_MAX:
        parser.error(f"--rounds can be at most {ROUNDS_MAX}")
    if not 0 <= options.warm_up[0] <= options.warm_up[1]:
        parser.error("--warm-up needs 0 <= MIN <= MAX")
    is_too_short = options.rounds < rules.ROUNDS_MIN or options.seconds < WINDOW_SECONDS_MIN or options.warm_up[0] < WARM_UP_SECONDS[0]
    if options.write and (is_short or is_too_short or len(options.systems) < len(rows.SYSTEMS)):
        parser.error("--write needs all four systems, and at least the default rounds, seconds and warm-up")
    if options.write and not (options.merge or options.read or (1 in options.nodes and rows.PEAK in rows_of(options, 1))):
        parser.error("--write would drop the single node's results; add --merge to keep the saved ones")
    return options


def rows_of(options: argparse.Namespace, nodes: int) -> list[rows.Row]:
    selected = rows.select(nodes, options.only, options.partitions)
    return [row for row in selected if row.kind != rows.Kind.TRANSACTIONS or not options.clients or row.client in options.clients]


def fail(message: str) -> NoReturn:
    sys.exit(f"error: {message}")


def versions(options: argparse.Namespace) -> dict[str, str]:
    def output(*command: str | pathlib.Path) -> str:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        return done.stdout.strip() if done.returncode == 0 else ""

    git = ("git", "-C", PAGE.parent.parent)
    commit = output(*git, "rev-parse", "--short", "HEAD") + (", modified" if output(*git, "status", "--porcelain", "--", "*.rs") else "")
    kafka = [path.stem.rpartition("-")[2] for path in options.jars.glob("kafka_*.jar")]
    java = re.search(r'"(.+?)"', output("java", "-version"))
    return {
        "Trial": f"{output(options.broker, '--version').removeprefix('broker ').partition(' ')[0]} ({commit or 'unknown commit'})",
        "Apache Kafka": kafka[0] if kafka else "unknown",
        "Java": java[1] if java else "unknown",
    }


def this_run(options: argparse.Namespace) -> Run:
    words = sys.argv[1:]
    shown = [word for before, word in zip(["", *words], words, strict=False) if before not in PATH_OPTIONS and word.split("=")[0] not in PATH_OPTIONS]
    date = f"{datetime.datetime.now(datetime.UTC):%Y-%m-%d %H:%M}"
    return Run(date, machine.description(), versions(options), shlex.join(["bench/run", *shown]), options.seconds, options.warm_up[0])


def check_machine(options: argparse.Namespace) -> None:
    if not os.access(options.broker, os.X_OK):
        fail(f"{options.broker} is not a program; set PROGRAMS to the directory of `broker`, or unset it to build one")
    if (free := shutil.disk_usage(options.home).free / 1e9) < FREE_GIGABYTES_MIN:
        fail(f"{options.home} has {free:.0f} GB free and the benchmark needs {FREE_GIGABYTES_MIN}; choose another directory with --home")
    share = machine.busy_share(5 if options.write else 0.5)
    if rules.is_busy([share]):
        problem = f"other processes and steal take {share:.0%} of the CPU, and at most {rules.OTHERS_SHARE_MAX:.0%} is allowed for published results"
        if options.write:
            fail(f"{problem}. Stop them (see `top`), or run without --write")
        print(f"warning: {problem}", file=sys.stderr)


def stop(number: int, _frame: object) -> None:
    """Unwinds through the cleanup, which a second signal must not interrupt."""
    for each in STOP_SIGNALS:
        signal.signal(each, signal.SIG_IGN)
    print("stopping the clusters; the results so far are saved", file=sys.stderr)
    sys.exit(128 + number)


def measure(options: argparse.Namespace, results: Results, saved: pathlib.Path) -> None:
    options.home.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        try:
            fcntl.flock(stack.enter_context(open(options.home / "lock", "w")), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            fail(f"another benchmark is running in {options.home}; wait until it ends")
        check_machine(options)
        allow_files()
        for each in STOP_SIGNALS:
            signal.signal(each, stop)
        directory = options.home / "clusters"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        stack.callback(shutil.rmtree, directory)
        java = JavaClients(options.tools, options.jars, directory)
        stack.callback(java.stop)
        options.report.mkdir(parents=True, exist_ok=True)
        if saved.exists():
            shutil.copy(saved, saved.with_suffix(".previous.json"))
        results.runs.append(this_run(options))
        tools = Tools(
            options.broker,
            options.jars,
            options.tools / "rdkafka_performance",
            java,
            directory,
            options.records,
            Tls(directory) if options.tls else None,
        )
        plan = Plan(options.systems, options.rounds, options.seconds, options.warm_up[0], options.warm_up[1], options.write)
        schedule = Schedule(plan, tools, results, saved)
        for nodes in options.nodes:
            schedule.measure(nodes, rows_of(options, nodes))


def main() -> None:
    options = parse()
    saved = options.report / "results.json"
    try:
        results = Results.read(saved) if options.read or options.merge else Results()
    except (OSError, ValueError, KeyError, TypeError) as error:
        fail(f"cannot read the saved results in {saved} ({error}); run without --read and --merge first")
    if not options.read:
        try:
            measure(options, results, saved)
        except (Failed, OSError, subprocess.CalledProcessError) as error:
            fail(f"{error}\nThe results so far are in {saved}.")
    if not results.samples:
        fail("nothing was measured; check --only, --nodes and --systems")

    measured = options.report / "bench.json"
    measured.write_text(json.dumps(report.measurements(results)))
    subprocess.run([options.broker, "bench", "report", measured, "--report", options.report], check=True, stdout=subprocess.DEVNULL)
    print(f"report: {options.report / 'bench.html'}", file=sys.stderr)
    text = tables.render_tls(results) if options.tls else tables.render(results)
    print(results.to_json() if options.json else text)
    if not (options.json or options.tls):
        print(f"\n{tables.targets(results)}")
    if options.write:
        if obstacles := results.obstacles():
            fail("\n  ".join([f"bench/{PAGE.name} was not changed:", *obstacles]))
        try:
            PAGE.write_text(tables.replace_in(PAGE.read_text(), text, tables.BEGIN_TLS if options.tls else tables.BEGIN))
        except ValueError as error:
            fail(f"cannot update bench/{PAGE.name}: {error}")
        if not options.tls:
            PAGE.with_name(summary.CHART).write_text(summary.chart(results))


if __name__ == "__main__":
    main()
