"""Adds the code that is generated from the .proto files to the wheel."""

import importlib.resources
import pathlib
import tempfile

from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Generate(BuildHookInterface):
    def initialize(self, version, build_data):
        # A source distribution has its own copy of the files.
        root = pathlib.Path(self.root)
        include = root / "proto" if (root / "proto").is_dir() else root.parent
        files = [str(file) for file in include.glob("barque/*/v1/*.proto")]
        well_known = importlib.resources.files("grpc_tools") / "_proto"

        self.output = tempfile.TemporaryDirectory()
        outputs = [f"--{plugin}_out={self.output.name}" for plugin in ("python", "pyi", "grpc_python")]
        if protoc.main(["protoc", f"-I{include}", f"-I{well_known}", *outputs, *files]) != 0:
            raise RuntimeError(f"failed to compile the .proto files in {include}")

        for package in pathlib.Path(self.output.name, "barque").iterdir():
            build_data["force_include"][str(package)] = f"barque/{package.name}"

    def finalize(self, version, build_data, artifact_path):
        self.output.cleanup()
