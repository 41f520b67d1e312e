"""Starts a request to the URL in its argument every 25 ms, without retries, and counts the failures.

Each line on standard input ends a phase. The response is a line of JSON, once the requests of that phase have ended.
"""

import json
import select
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def fetch():
    """Returns the start, the end and the error of a request."""
    start = time.monotonic()
    try:
        error = None if b"hello" in OPENER.open(sys.argv[1], timeout=5).read() else "wrong body"
    except Exception as failure:
        error = str(failure)
    return start, time.monotonic(), error


with ThreadPoolExecutor(256) as pool:
    requests = []
    while True:
        requests.append(pool.submit(fetch))
        if not select.select([sys.stdin], [], [], 0.025)[0]:
            continue
        if not sys.stdin.readline():
            break

        results, requests = [request.result() for request in requests], []
        errors = [error for _, _, error in results if error]
        successes = sorted([results[0][0], *(end for _, end, error in results if not error)])
        successes = [at for at in successes if at <= results[-1][0]] + [results[-1][0]]
        summary = {
            "requests": len(results),
            "failed": len(errors),
            "errors": sorted(set(errors)),
            "slower_than_3_s": sum(end - start > 3 for start, end, _ in results),
            "longest_gap_s": round(max(later - earlier for earlier, later in zip(successes, successes[1:])), 2),
        }
        print(json.dumps(summary), flush=True)
