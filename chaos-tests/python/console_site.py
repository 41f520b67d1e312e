"""Reads the console of each master after the steps of `first_hour.rs`. Argument: the masters' URLs, separated by commas."""

import sys

from console_client import Session, link
from ecs_client import until

PAGES = {
    "services/default/web": ["of web:2 failed", "exit code 3", "no database", 'href="http://'],
    "services/default/web?tab=logs": ["no database"],
    "instances/default/agent-1": ["CPU used"],
    "volumes/default/db": ["master-1", "master-3"],
    "drills": ["stop-task", "Passed"],
}

session = Session(link())
for master in sys.argv[1].split(","):
    for path, texts in PAGES.items():
        read = lambda: session.get(path, master).read().decode()
        for text in texts:
            until(f"{master}/ui/{path} shows {text}", lambda: text in read())
