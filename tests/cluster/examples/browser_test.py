# SPDX-License-Identifier: Apache-2.0
"""The shopping list and the editor of docs/examples/browser, used in Chromium from two partitioned regions."""
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from selenium.webdriver import Keys

from active_case import ActiveCase
from cluster import ROOT, free_ports, wait

sys.path.append(str(ROOT / "tests/cluster/console"))

from browser import Browser, isolate_network  # noqa: E402

NODE = os.environ.get("LIGHTCONE_NODE", "node")
MARKUP = "<img src=x> & <b>té</b>"
START, END = (Keys.CONTROL + key + Keys.NULL for key in (Keys.HOME, Keys.END))
LOSE_NEXT_RESPONSE = """const real = fetch;
    window.fetch = async (...request) => { window.fetch = real; await real(...request); throw new TypeError('lost'); };"""
PASTE = """const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', arguments[0].repeat(arguments[1]));
    editor.contentDOM.dispatchEvent(new ClipboardEvent('paste', { clipboardData }));"""


def install(folder):
    """Follows the example's README."""
    shutil.copytree(ROOT / "docs/examples/browser", folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
    for words in (["install", "--install-links", ROOT / "api/clients/javascript"], ["run", "build"]):
        subprocess.run(["npm", *words, "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"], cwd=folder, check=True, timeout=600)


class Region(Browser):
    """A region's web server, and a browser that uses it."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self.port = folder, free_ports(1)[0]

    def start_server(self, url):
        self.server = subprocess.Popen([NODE, self.folder / "server.js", url, str(self.port)], stdout=subprocess.PIPE)
        with self.server.stdout:
            assert self.server.stdout.readline(), "the server did not start"

    def kill_server(self):
        self.server.kill()
        self.server.wait()

    def visit(self, page):
        self.open(f"http://127.0.0.1:{self.port}/{page}", hurried=False)
        self.wait_until_saved()

    def wait_until_saved(self):
        self.shows("#status", "^Saved$")

    def add(self, item, note=""):
        self.type("[name=item]", item + Keys.TAB + note + Keys.ENTER)

    def press(self, item, label):
        # One script, because a change from another region may replace the row at any time.
        self.value("""[...document.querySelectorAll('li button')]
            .find((it) => it.closest('li').innerText.includes(arguments[0]) && it.innerText === arguments[1]).click()""", item, label)

    def items(self):
        return self.texts("li div")

    def write(self, keys):
        self.driver.find_element("css selector", ".cm-content").send_keys(keys)

    def text(self):
        return self.value("editor.state.doc.toString()")


class BrowserTest(ActiveCase):
    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        install(folder)
        isolate_network()
        super().setUpClass()
        cls.regions = [cls.enterClassContext(Region(folder)) for _ in range(2)]

    def setUp(self):
        super().setUp()
        self.us_url = self.url("us", self.in_us)
        for region, url in zip(self.regions, (self.url("eu", self.in_eu), self.us_url)):
            region.start_server(url)
            self.addCleanup(region.kill_server)

    def expect(self, read, expected, *regions):
        for region in regions or self.regions:
            region.wait_until_saved()
            with contextlib.suppress(AssertionError):  # The comparison below shows the difference.
                wait(lambda: read(region) == expected, 60)
            self.assertEqual(read(region), expected)
            self.assertEqual((region.complaints(), region.value("document.querySelector('main [src], main b')")), ([], None))

    def test_the_shopping_list_converges(self):
        ann, bob = self.regions
        for region in self.regions:
            region.visit("")
        for item in ("bread", "eggs", "eggs", "milk"):
            ann.add(item)
        self.expect(Region.items, ["1 × bread", "2 × eggs", "1 × milk"])

        with self.partitioned():
            ann.driver.execute_script(LOSE_NEXT_RESPONSE)
            ann.add("milk", "oat")
            ann.press("bread", "Remove")
            ann.press("eggs", "Remove")
            bob.add("milk", "whole")
            bob.wait_until_saved()
            self.nodes["us"].kill()
            bob.press("eggs", "+1")
            bob.add(MARKUP, MARKUP)
            self.nodes["us"].start()
            markup = f"1 × {MARKUP} {MARKUP}"
            self.expect(Region.items, [markup, "1 × bread", "3 × eggs", "2 × milk whole"], bob)
            self.expect(Region.items, ["2 × milk oat"], ann)
        self.expect(Region.items, [markup, "1 × eggs", "3 × milk Keep which note? oat whole"])
        ann.visit("")
        ann.photograph("list")

        bob.kill_server()  # Bob's page misses these changes, and recovers from a snapshot.
        ann.press("milk", "oat")
        ann.press("eggs", "Remove")
        wait(lambda: self.us.get("list/count/eggs") is None, 60, "the removal in the other region")
        bob.start_server(self.us_url)
        self.expect(Region.items, [markup, "3 × milk oat"])

    def test_the_text_converges(self):
        ann, bob = self.regions
        first = "Ann writes in one region while the cable is cut, and each of her keystrokes commits there.\n"
        last = f"\nBob writes in another region, where {MARKUP} is just text, and his server crashes."
        for region in self.regions:
            region.visit("editor.html")
        ann.write("Both have this line??")
        self.expect(Region.text, "Both have this line??")

        with self.partitioned():
            ann.write(START + first)
            bob.write(END + 2 * Keys.BACKSPACE + "." + last[:40])
            bob.kill_server()
            bob.write(END + last[40:])
            bob.shows("#status", "Not saved.*Retrying")
            bob.start_server(self.us_url)
            self.expect(Region.text, f"{first}Both have this line??", ann)
            self.expect(Region.text, f"Both have this line.{last}", bob)
            wait(lambda: all(db.count("editor/merged-") for db in (self.eu, self.us)), 60, "compaction in both regions")
        text = f"{first}Both have this line.{last}"
        self.expect(Region.text, text)
        bob.photograph("editor")

        pasted = "".join(f"\nLine {number} 🌍" + 20 * " café" for number in range(1000))  # three keys
        with self.partitioned():
            ann.write(END)
            ann.driver.execute_script(PASTE, pasted, 1)
            bob.write(END + " Same place.")
            for region in self.regions:
                region.wait_until_saved()
        wait(lambda: ann.text() in (f"{text}{pasted} Same place.", f"{text} Same place.{pasted}"), 60, "both insertions")
        text = ann.text()
        self.expect(Region.text, text)

        ann.driver.execute_script(PASTE, 200 * "word " + "\n", 3100)
        ann.shows("#status", "Not saved: the edit is too large")
        for region in self.regions:
            region.visit("editor.html")
        self.expect(Region.text, text)
        wait(lambda: self.eu.count("editor/") < 110, 60, "fewer keys than keystrokes")

    def test_the_server_rejects_bad_requests(self):
        edit = {"id": 32 * "a", "action": "add", "item": "tea"}
        for status, path, body, headers in (
                (400, "/list", None, {}), (400, "/list", edit | {"id": "1"}, {}), (400, "/list", edit | {"item": 201 * "x"}, {}),
                (400, "/list", edit | {"action": "buy"}, {}), (400, "/editor", edit | {"update": "BQU="}, {}),
                (415, "/list", edit, {"content-type": "text/plain"}), (403, "/list", edit, {"host": "other.invalid"}),
                (404, "/../server.js", edit, {})):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.regions[0].port, 60)) as connection:
                connection.request("POST", path, json.dumps(body), {"content-type": "application/json"} | headers)
                self.assertEqual(connection.getresponse().status, status, (path, body, headers))
