"""Decides whether each resource has levelled off. `python3 -m doctest verdict.py` tests the rule."""

import collections
import statistics

# The growth that counts as noise, between the third and the last quarter of a run.
TOLERANCES = {
    "anonymous MiB": 1,
    "descriptors": 3,
    "threads": 2,
    "disk MiB": 2,
    # Half of a log file, which is the unit in which space is freed.
    "Raft MiB": 16,
    "files": 100,
    "metric series": 50,
    "processes": 3,
    "mounts": 8,
    "cgroups": 8,
    "interfaces": 3,
    "firewall lines": 8,
}
# The tolerance for the memory of a large process, as a share of its median.
MEMORY_TOLERANCE = 0.02
SAMPLES_MIN = 20

Row = collections.namedtuple("Row", "subject resource floors peak limit passed")


def floors(values):
    """Returns the lower quartile of each quarter of `values`. A leak raises it, and a burst of work does not."""
    quarters = [sorted(values[len(values) * index // 4 : len(values) * (index + 1) // 4]) for index in range(4)]
    return [quarter[len(quarter) // 4] for quarter in quarters]


def levels_off(values, tolerance):
    """Returns whether the last quarter exceeds the third by at most `tolerance`.

    A cache that fills, a sawtooth and a burst pass:

    >>> levels_off([min(step, 150) for step in range(360)], 1)
    True
    >>> levels_off([step % 40 for step in range(360)], 1)
    True
    >>> levels_off([10] * 330 + [500] * 30, 1)
    True

    A leak fails, even below a sawtooth, if it starts late, or if it is one descriptor for each of 20 leader kills:

    >>> levels_off([step % 40 + step / 50 for step in range(360)], TOLERANCES["anonymous MiB"])
    False
    >>> levels_off([max(step - 240, 0) for step in range(360)], 1)
    False
    >>> levels_off([40 + step // 18 for step in range(360)], TOLERANCES["descriptors"])
    False

    So does a series that is too short to evaluate:

    >>> levels_off([1] * 10, 1)
    False
    """
    return len(values) >= SAMPLES_MIN and floors(values)[3] - floors(values)[2] <= tolerance


def peak_levels_off(values, tolerance):
    """Returns whether the peak of the last quarter exceeds the earlier peak by at most `tolerance`.

    A Raft log shrinks about once per quarter, so its lower quartile depends on the phase and its peak does not:

    >>> sawtooth = [80 + step % 120 / 2 for step in range(240)]
    >>> levels_off(sawtooth, 16), peak_levels_off(sawtooth, 16)
    (False, True)

    A log that is never compacted fails, and so does one that stops being compacted:

    >>> peak_levels_off([66 + step / 2 for step in range(240)], 16)
    False
    >>> peak_levels_off([110 + step % 60 / 2 for step in range(170)] + [135 + step / 2 for step in range(70)], 16)
    False
    """
    last_quarter = len(values) * 3 // 4
    return len(values) >= SAMPLES_MIN and max(values[last_quarter:]) - max(values[:last_quarter]) <= tolerance


def evaluate(series, restarted):
    """Returns a row for each series. Only the disks of the `restarted` processes have a verdict."""
    rows = []
    for (subject, resource), values in sorted(series.items()):
        tolerance = TOLERANCES.get(resource)
        if resource == "anonymous MiB":
            tolerance = max(tolerance, round(MEMORY_TOLERANCE * statistics.median(values), 1))
        if subject in restarted and resource not in ["disk MiB", "Raft MiB", "files"]:
            tolerance = None
        rule = peak_levels_off if resource == "Raft MiB" else levels_off
        passed = None if tolerance is None else rule(values, tolerance)
        rows.append(Row(subject, resource, floors(values) if len(values) >= 4 else [], max(values), tolerance, passed))
    return rows


def table(rows):
    lines = [f"{'':<26}{'floor of each quarter':>32}{'peak':>9}{'growth allowed':>16}"]
    for row in rows:
        figures = "".join(f"{value:8.{1 if 'MiB' in row.resource else 0}f}" for value in [*row.floors, row.peak])
        verdict = "" if row.passed is None else f"{row.limit:>17}  {'level' if row.passed else 'GROWS'}"
        lines.append(f"{row.subject:<10}{row.resource:<16}{figures}{verdict}")
    return "\n".join(lines)
