# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium, which reaches nothing but 127.0.0.1 and records what its pages ask for."""
import ctypes
import json
import os
import pathlib
import re
import shutil
import subprocess
import time
from typing import Any

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.chrome.service import Service

CLONE_NEWNET = 0x40000000
FLAGS = ["--headless", "--hide-scrollbars", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def program(name: str) -> str:
    found = shutil.which(name)
    assert found, f"{name} is missing: run deploy/install-deps"
    return found


def isolate_network() -> None:
    """Gives this thread, and whatever it starts, a loopback of its own.

    Chromium aborts requests with ERR_NETWORK_CHANGED when any interface comes or goes, as in the partition tests. Without the privilege for
    this call, those tests cannot create interfaces either.
    """
    if shutil.which("ip") and ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Browser:
    def __init__(self) -> None:
        options = webdriver.ChromeOptions()
        options.binary_location = program("chromium")
        for flag in FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):  # root cannot have the sandbox
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        self.hurried = False
        self.driver = webdriver.Chrome(service=Service(program("chromedriver")), options=options)

    def __enter__(self) -> "Browser":
        return self

    def __exit__(self, *_: object) -> None:
        self.driver.quit()

    def open(self, url: str, hurried: bool) -> None:
        """hurried: waiting presses Refresh each second; else the page must come to it by itself."""
        self.driver.get("about:blank")
        self.requests()
        self.complaints()
        self.screen(1440)
        self.hurried = hurried
        self.driver.get(url)

    def screen(self, width: int, scheme: str = "light", height: int = 1000) -> None:
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def value(self, expression: str, *arguments: object) -> Any:
        return self.driver.execute_script(f"return {expression}", *arguments)

    def texts(self, selector: str) -> list[str]:
        """Returns what the elements show, with one blank for each run of white space."""
        found = self.value("[...document.querySelectorAll(arguments[0])].filter(it => it.checkVisibility()).map(it => it.innerText)", selector)
        return [" ".join(text.split()) for text in found]

    def shows(self, selector: str, pattern: str, deadline: float = 90) -> re.Match[str]:
        """Waits until the elements, one a line, show the pattern."""
        end = time.monotonic() + deadline
        looks = 0
        while not (match := re.search(pattern, text := "\n".join(self.texts(selector)))):
            assert time.monotonic() < end, (f"{selector} shows {text!r}, not {pattern!r}; the verdict: {self.texts('.verdict')}; "
                                            f"the log: {self.driver.get_log('browser')[-5:]}")
            if self.hurried and looks % 10 == 0:
                self.value("document.getElementById('refresh').click()")
            looks += 1
            time.sleep(0.1)
        return match

    def click(self, selector: str) -> None:
        """Retries if the page redraws between finding the element and clicking it."""
        for attempts_left in reversed(range(10)):
            try:
                self.driver.find_element("css selector", selector).click()
                return
            except StaleElementReferenceException:
                if attempts_left == 0:
                    raise

    def type(self, selector: str, text: str) -> None:
        """Replaces the text of a field."""
        field = self.driver.find_element("css selector", selector)
        field.send_keys(webdriver.Keys.CONTROL, "a")
        field.send_keys(webdriver.Keys.BACKSPACE, text)

    def requests(self) -> list[tuple[str, str]]:
        """Returns method and address of each request since the last call."""
        events = [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        return [(it["params"]["request"]["method"], it["params"]["request"]["url"]) for it in events if it["method"] == "Network.requestWillBeSent"]

    def complaints(self) -> list[str]:
        """Returns the exceptions and breaches of the policy since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def photograph(self, name: str) -> None:
        """Writes the whole page, wide and narrow, light and dark, into $LIGHTCONE_SCREENSHOTS, if that is set."""
        folder = os.environ.get("LIGHTCONE_SCREENSHOTS")
        for width, scheme in ((420, "light"), (1440, "dark"), (1440, "light")) if folder else ():
            self.screen(width, scheme)
            time.sleep(1.5)
            self.screen(width, scheme, self.value("document.body.offsetHeight"))
            self.value("scrollTo(0, 0)")
            time.sleep(0.5)
            self.driver.save_screenshot(str(pathlib.Path(folder or "", f"{name}-{width}-{scheme}.png")))
