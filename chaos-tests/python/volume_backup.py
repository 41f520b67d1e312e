"""Backs a volume up, and checks that three masters have the backup. Arguments: GRPC_URL VOLUME CLIENT_TOKEN."""

import os
import sys

import barque
from barque import api

os.environ["BARQUE_ENDPOINT"], volume, token = sys.argv[1:]
client = barque.Client.from_env()

result = list(client.stream(api.CreateVolumeBackupRequest(volume=volume, client_token=token)))[-1]
assert len(result.backup.masters) == 3 and not result.lacking_masters, result
