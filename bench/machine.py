"""The machine: its description, and how much of its CPU other processes use."""

import contextlib
import os
import pathlib
import platform
import re
import time

TICKS = os.sysconf("SC_CLK_TCK")
CORES = os.cpu_count() or 1
PF_KTHREAD = 0x00200000


def description() -> str:
    """In the format of `broker bench`."""
    model = re.search(r"^model name\s*: (.*)$", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 1e9
    name = f"{model[1]}, " if model else ""
    return f"{name}{CORES} cores, {memory:.0f} GB of memory, {platform.system()} {platform.release()}, {platform.machine()}"


def cpu_ticks() -> tuple[int, int]:
    """Ticks of all cores since boot: in use, and stolen by the hypervisor."""
    with open("/proc/stat") as stat:
        user, nice, kernel, _idle, _iowait, irq, softirq, steal = map(int, stat.readline().split()[1:9])
    return user + nice + kernel + irq + softirq, steal


def busy_share(seconds: float) -> float:
    """The share of all cores that is used or stolen while this process sleeps. Includes other containers."""
    before = sum(cpu_ticks())
    time.sleep(seconds)
    return (sum(cpu_ticks()) - before) / TICKS / seconds / CORES


def others_seconds() -> float:
    """A counter of steal plus the CPU time of all processes but this one and its children.

    Kernel threads are left out, because they do the benchmark's own writeback. The time of a process that has exited is in its parent's total.
    """
    ticks = cpu_ticks()[1]
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
            fields = stat.read().rpartition(")")[2].split()
            if fields and os.getpid() not in (int(pid), int(fields[1])) and not int(fields[6]) & PF_KTHREAD:
                ticks += sum(map(int, fields[11:15]))
    return ticks / TICKS
