# SPDX-License-Identifier: Apache-2.0
"""Unpacks and runs an OCI image without an engine."""
import json
import pathlib
import re
import shutil

from programs import run

CONTAIN = pathlib.Path(__file__).with_name("contain")
PATH = "PATH=/usr/local/bin:/usr/bin"
# An engine does their work from outside, but `contain` and the pods run them inside the root.
TOOLS = ("mount", "umount", "setpriv")


class Image:
    def __init__(self, archive: pathlib.Path, tag: str, path: pathlib.Path):
        """Unpacks the image's files into `path`."""
        self.path = path
        self.config = json.loads(run("skopeo", "inspect", "--config", f"oci-archive:{archive}:{tag}"))["config"]
        self.entrypoint: list[str] = self.config["Entrypoint"]
        self.command: list[str] = self.config["Cmd"]
        layout = path.with_suffix(".oci")
        layout.mkdir()
        run("tar", "-xf", archive, "-C", layout)
        run("umoci", "raw", "unpack", "--image", f"{layout}:{tag}", path)
        for folder in ("mnt", "usr/local/bin", "usr/local/lib"):
            (path / folder).mkdir(parents=True)
        for name in ("hosts", "resolv.conf"):
            (path / "etc" / name).touch()
        for name in TOOLS:
            self.add_tool(name)

    def add_tool(self, name: str) -> None:
        """Copies a program of this machine, with its libraries where the image's own programs do not find them."""
        copy = shutil.copyfile(f"/usr/bin/{name}", self.path / "usr/local/bin" / name)
        copy.chmod(0o755)
        for library in re.findall(r"=> (/\S+)", run("ldd", copy)):
            if not library.endswith("/libc.so.6"):
                shutil.copy(library, self.path / "usr/local/lib")
        run("patchelf", "--force-rpath", "--set-rpath", "/usr/local/lib", copy)

    def run(self, *words: str) -> str:
        """Runs the image to its end, as its user and without a network."""
        user, group = self.config["User"].split(":")
        return run("unshare", "--net", CONTAIN, self.path, "ro", "--", "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups",
                   "env", "-i", PATH, *self.entrypoint, *(words or self.command))
