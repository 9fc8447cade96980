# SPDX-License-Identifier: Apache-2.0
"""The checksums, licenses, sources and bill of materials cover all that a release ships."""
import functools
import hashlib
import json
import os
import re
import unittest
import zipfile
from pathlib import Path

from artifacts import ARCHES, FOLDER, SOURCE, artifact, image, scratch, tarball
from packages import VERSION
from programs import run

DEB = f"lightcone_{VERSION}_amd64.deb"
OWN = {"bin/lightcone", "bin/lightconed", "lib/liblightcone.so.0"}
COPYLEFT = set("base-files busybox gcc-12 glibc gmp gnutls28 keyutils libidn2 libmicrohttpd libtasn1-6 libunistring nettle rtmpdump".split())
LISTED = {each["name"]: each for each in json.loads(artifact(".cdx.json").read_text())["components"]}


def sha256(file):
    return hashlib.sha256(file.read_bytes()).hexdigest()


@functools.cache
def debian_package():
    top = scratch()
    run("dpkg-deb", "--extract", FOLDER / DEB, top)
    return top / "usr"


def bundles():
    """Yields each unpacked prefix, with the packages that the bill of materials lists for it."""
    yield debian_package(), LISTED[DEB]["components"]
    for arch in ARCHES:
        yield tarball(arch), LISTED[artifact(f"-linux-{arch}.tar.gz").name]["components"]
        yield image(arch) / "usr", LISTED[artifact(f"-image-{arch}.tar").name]["components"]


class Inventory(unittest.TestCase):
    def test_every_artifact_has_its_checksum(self):
        sums = {file.name: sha256(file) for file in FOLDER.iterdir() if file.name != "SHA256SUMS"}
        self.assertCountEqual((FOLDER / "SHA256SUMS").read_text().splitlines(), [f"{value}  {name}" for name, value in sums.items()])
        del sums[artifact(".cdx.json").name]
        self.assertEqual({name: each["hashes"][0]["content"] for name, each in LISTED.items()}, sums)

    def test_the_guide_lists_every_artifact(self):
        section = (SOURCE / "docs/how-to/install.md").read_text().partition("\n## Build the packages\n")[2].partition("\n## ")[0]
        names = re.findall(r"(?m)^\| `([^`]*)`", section)
        self.assertEqual({name.replace("ARCH", arch) for name in names for arch in ARCHES}, {file.name for file in FOLDER.iterdir()})

    def test_every_tarball_and_image_has_the_reference_of_the_debian_package(self):
        reference = "share/doc/lightcone/reference"
        for prefix, _ in bundles():
            run("diff", "-r", debian_package() / reference, prefix / reference)

    def test_every_third_party_binary_is_listed(self):
        for prefix, packages in bundles():
            listed = {file["name"]: file["hashes"][0]["content"] for package in packages for file in package["components"]}
            self.assertEqual(listed, {name: sha256(prefix / name) for name in listed})
            binaries = {str(file.relative_to(prefix)) for file in prefix.rglob("*")
                        if file.is_file() and not file.is_symlink() and file.read_bytes().startswith(b"\x7fELF")}
            self.assertEqual(binaries - set(listed) - {"lib/lightcone/liblightcone-cxx.so"},
                             OWN - {"lib/liblightcone.so.0"} if prefix == debian_package() else OWN)

    def test_code_that_is_compiled_in_is_listed(self):
        build = (SOURCE / "deploy/bazel/sys/BUILD").read_text()
        static = set(re.findall(r"file-name=lib(\w+)\.a", build) + re.findall(r'"(\w+)": \[\],', build))
        static.remove("grpc")  # only the default build links it statically
        for _, packages in bundles():
            self.assertCountEqual([re.sub("^lib|-dev$", "", each["name"]) for each in packages if not each["components"]], static)

    def test_only_amd64_has_packages_from_conda_forge_and_none_is_copyleft(self):
        for name, artifact_entry in LISTED.items():
            licenses = {part for each in artifact_entry.get("components", ()) if each["supplier"]["name"] != "Debian"
                        for part in each["licenses"][0]["expression"].split(" AND ")}
            self.assertEqual(bool(licenses), name == DEB or bool(re.search("(linux|image)-amd64", name)), name)
            self.assertLessEqual(licenses, {"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "Zlib", "bzip2-1.0.6", "dtoa"})

    def test_the_debian_package_bundles_nothing_that_apt_would_update(self):
        self.assertEqual({each["supplier"]["name"] for each in LISTED[DEB]["components"]}, {"conda-forge"})

    def test_code_embedded_in_conda_forges_libraries_has_its_notice(self):
        holders = {"c-ares": "WIDE Project", "libgrpc": "(?s)WIDE Project.*third_party/upb.*Yann Collet", "libprotobuf": "Yibo Cai",
                   "libre2-11": "Lucent", "libuv": "Niels Provos", "rocksdb": "(?s)LevelDB.*Yann Collet", "zstd": "Yuta Mori"}
        for name, pattern in holders.items():
            self.assertRegex((tarball("amd64") / f"share/lightcone/licenses/{name}.txt").read_text(), pattern, name)

    def test_a_cleaned_package_cache_is_reported_before_any_build(self):
        environment = os.environ | {"XDG_CACHE_HOME": str(scratch())}
        prefix = Path(run(SOURCE / "deploy/conda/prefix", env=environment).strip())
        (prefix / "libraries/conda-meta").mkdir(parents=True)
        (prefix / "complete").touch()
        (prefix / "libraries/conda-meta/yaml.json").write_text(json.dumps({"name": "yaml", "version": "1", "extracted_package_dir": "/gone"}))
        self.assertRegex(run(SOURCE / "deploy/package", "--no-install", scratch(), env=environment, code=1), r"\Athe license of yaml .*\n\Z")

    def test_every_package_has_its_license_and_the_texts_it_cites(self):
        for prefix, packages in bundles():
            licenses = prefix / "share/lightcone/licenses"
            common = Path("/usr/share") if prefix == debian_package() else licenses
            for package in packages:
                text = (licenses / f"{package['name']}.txt").read_text(errors="replace")
                self.assertRegex(text, "(?i)copyright")
                for cited in re.findall(r"common-licenses/[\w.-]*\w", text):
                    self.assertTrue((common / cited).exists(), f"{package['name']}: {cited}")

    def test_copyleft_software_has_its_exact_source(self):
        top, found = scratch(), set()
        run("tar", "-xf", artifact("-third-party-sources.tar"), "-C", top, "--strip-components=1")
        for description in top.glob("*.dsc"):
            text = description.read_text()
            found.add("=".join(re.search(rf"(?m)^{field}: (.*)", text)[1] for field in ("Source", "Version")))
            for value, name in re.findall(r"(?m)^ (\w{64}) \d+ (\S+)$", text):
                self.assertEqual(sha256(top / name), value)
        shipped = {each["properties"][0]["value"] for _, packages in bundles() for each in packages}
        self.assertLessEqual(COPYLEFT, {source.split("=")[0] for source in found})
        self.assertLessEqual({source for source in shipped if source.split("=")[0] in COPYLEFT}, found)

    def test_the_clients_have_their_license_and_the_go_module_is_whole(self):
        self.assertIn("package/LICENSE", run("tar", "-tf", *FOLDER.glob("*.tgz")))
        with zipfile.ZipFile(*FOLDER.glob("*.whl")) as wheel, zipfile.ZipFile(*FOLDER.glob("*.zip")) as go:
            self.assertIn(f"lightcone_db-{VERSION}.0.dist-info/LICENSE", wheel.namelist())
            self.assertCountEqual([name.removeprefix("lightcone-go/") for name in go.namelist() if not name.endswith("/")],
                                  {"LICENSE", *run("git", "-C", SOURCE / "api/clients/go", "ls-files").split()})
