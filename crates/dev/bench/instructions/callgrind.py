"""Reads callgrind's output and sums instructions by crate. `python3 -m doctest callgrind.py` tests it."""

import collections
import re

# The instructions of these crates, and of C functions, count for their callers.
GENERIC = {None, "__rustc", "alloc", "bytes", "core", "futures_util", "hashbrown", "imbl", "parking_lot", "prost", "std"}
# Limits how far instructions are passed up, because the call graph has cycles.
DEPTH_MAX = 60


class Profile:
    """The sum of several dumps.

    >>> profile = Profile()
    >>> profile.add('''fn=(1) h2::send
    ... 0 10
    ... cfn=(2) <alloc::Vec<T> as Clone>::clone
    ... calls=1 0
    ... 0 30
    ... fn=(3) tokio::poll'2
    ... 0 1
    ... cfn=(2)
    ... calls=4 0
    ... 0 60
    ... fn=(2)
    ... 0 90'''.splitlines())
    >>> profile.total(), dict(profile.by_crate())
    (101, {'h2': 40.0, 'tokio': 61.0})
    """

    def __init__(self):
        # The instructions in each function itself, and in its calls from each caller.
        self.own, self.callers = collections.Counter(), collections.defaultdict(collections.Counter)

    def add(self, lines):
        names, current, is_call = {}, {}, False
        for line in lines:
            if match := re.match(r"(c?fn)=\((\d+)\)(?: (.*))?", line):
                # The suffix is the depth of a recursion.
                current[match[1]] = names.setdefault(match[2], re.sub(r"'\d+$", "", match[3] or ""))
            elif line.startswith("calls="):
                is_call = True
            elif match := re.match(r"[-+*\d]\S* (\d+)", line):
                (self.callers[current["cfn"]] if is_call else self.own)[current["fn"]] += int(match[1])
                is_call = False

    def total(self):
        return self.own.total()

    def by_crate(self):
        """Divides the instructions of a generic function among its callers, in proportion to the cost of their calls."""
        crates, pending = collections.Counter(), self.own
        for _ in range(DEPTH_MAX):
            passed = collections.Counter()
            for function, count in pending.items():
                crate = (re.match(r"[<&*]*(?:mut |dyn )?(\w+)::", function) or [None, None])[1]
                callers = {caller: cost for caller, cost in self.callers[function].items() if caller != function}
                total = sum(callers.values())
                if crate not in GENERIC or not total:
                    crates[crate or "other"] += count
                else:
                    passed.update({caller: count * cost / total for caller, cost in callers.items()})
            pending = {function: count for function, count in passed.items() if count >= 1}
        return crates
