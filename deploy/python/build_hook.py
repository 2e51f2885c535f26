"""Adds the bundle of kaas to the wheel. The Deno that makes it comes from PyPI, like the one that runs it."""

import subprocess
from importlib.metadata import files
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BundleHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        # `deno.find_deno_bin` does not look into the environment that pip sets up for a build.
        deno = next(str(file.locate()) for file in files("deno") or [] if file.name in ("deno", "deno.exe"))
        # Outside the checkout, the source maps would name its place on this machine.
        self._stage = TemporaryDirectory(dir=self.root, prefix="wheel-", suffix=".tmp")
        subprocess.run([deno, "run", "-A", "deploy/python/contents.ts", self._stage.name], cwd=self.root, check=True)
        build_data["force_include"][self._stage.name] = "kaas_broker/dist"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._stage.cleanup()
