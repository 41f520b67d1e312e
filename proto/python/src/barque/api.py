"""The messages of `barque.control.v1` and the resource types that they contain."""

from barque.control.v1.access_pb2 import *
from barque.control.v1.backups_pb2 import *
from barque.control.v1.console_pb2 import *
from barque.control.v1.control_pb2 import *
from barque.control.v1.drills_pb2 import *
from barque.control.v1.machines_pb2 import *
from barque.control.v1.resources_pb2 import *
from barque.control.v1.volume_backups_pb2 import *
from barque.control.v1.volumes_pb2 import *
from barque.types.v1.store_pb2 import *
from barque.types.v1.types_pb2 import *
from barque.types.v1.volume_pb2 import *
