# SPDX-License-Identifier: Apache-2.0
"""The timeline viewer in Chromium."""
import pathlib
import subprocess
import sys
import tempfile
import unittest

from selenium.webdriver import ActionChains, Keys

from timelines import HOSTILE, ROOT, Json, data_of, failing_run, hostile, largest, render, report, short_incident, simulate

sys.path.append(str(ROOT / "tests/cluster/console"))

from browser import Browser  # noqa: E402

# Forces a frame, and returns the text and the dash patterns of the curves that it draws in the lanes.
WATCH_FRAME = """new Promise(done => {
  const proto = CanvasRenderingContext2D.prototype, { fillText, bezierCurveTo, stroke } = proto, seen = { texts: {}, dashed: [] };
  let curved = false;
  proto.fillText = function (...args) { if (this.canvas.id === 'chart') seen.texts[args[0]] = args.slice(1, 3); fillText.apply(this, args); };
  proto.bezierCurveTo = function (...args) { curved = true; bezierCurveTo.apply(this, args); };
  proto.stroke = function () { if (curved) seen.dashed.push(this.getLineDash().length > 0); curved = false; stroke.call(this); };
  dispatchEvent(new Event('resize'));
  requestAnimationFrame(() => { Object.assign(proto, { fillText, bezierCurveTo, stroke }); done(seen); });
})"""
browser = None


def setUpModule() -> None:
    global browser
    browser = unittest.enterModuleContext(Browser())


def frame() -> Json:
    return browser.value(WATCH_FRAME)


def texts(selector: str) -> list[str]:
    frame()
    return browser.texts(selector)


def view() -> str:
    frame()
    return browser.value("document.getElementById('chart').ariaLabel")


def listed() -> list[str]:
    return [text.split(":")[0] for text in texts(".row .text")]


def press(*keys: str) -> None:
    ActionChains(browser.driver).send_keys(*keys).perform()


def point_at(canvas: str, x: float, y: float) -> ActionChains:
    box = browser.value("document.getElementById(arguments[0]).getBoundingClientRect()", canvas)
    actions = ActionChains(browser.driver, duration=0)
    actions.w3c_actions.pointer_action.move_to_location(int(box["x"] + x), int(box["y"] + y))
    return actions


class ViewerTest(unittest.TestCase):
    def setUp(self) -> None:
        self.page = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "page.html")

    def tearDown(self) -> None:
        browser.screen(360)
        frame()
        self.assertLessEqual(browser.value("document.documentElement.scrollWidth"), 360)
        self.assertEqual(browser.complaints(), [])
        self.assertEqual([url for _, url in browser.requests() if not url.startswith("data:")], [self.page.as_uri()])

    def open(self, timeline: Json | None = None) -> None:
        if timeline:
            self.page.write_text(render(timeline), "utf-8")
        browser.open(self.page.as_uri(), hurried=False)
        frame()

    def test_a_short_incident_opens_zoomed_in_and_stays_visible_when_zoomed_out(self) -> None:
        self.open(short_incident())
        self.assertEqual(view(), "Timeline of 7.8 s from 2026-01-02 02:59:59.100 UTC")
        self.assertEqual(frame()["dashed"], [False, False, False, True])
        browser.shows("#legend", "evidence.*Inferred.*order alone does not prove causation")
        browser.photograph("incident")
        press("0")
        self.assertIn("12.2 h", view())
        browser.photograph("night")
        x, y = frame()["texts"]["partitioned from nodes 1, 2"]
        point_at("chart", x - 8, y).perform()
        browser.shows("#tooltip", "F1")
        point_at("chart", x - 8, y).double_click().perform()
        self.assertIn("of 6.5 s", view())

    def test_details_link_causes_and_effects(self) -> None:
        self.open(short_incident())
        point_at("chart", *frame()["texts"]["Put took 1.6 s"]).click().perform()
        browser.shows("#details", "node 1, shard 16.*03:00:00.300.*CAUSES.*F1 Inferred: overlaps the fault.*evidence of S1")
        browser.click("#details .link")
        browser.shows("#details", "evidence of F1 EFFECTS.*L1.*L2.*L3.*S1")
        press(Keys.DOWN, "j", "j", "k")
        browser.shows(".row[aria-selected=true]", "S1")
        browser.click("#row-7")
        browser.shows("#details", "End unknown")

    def test_search_and_filters(self) -> None:
        self.open(short_incident())
        for query, expected in (("shard 16", ["S1", "L1", "L2"]), ("EVIDENCE f2", ["F2"]), ("node 3 lost", ["L1"]), ("(.*", [])):
            browser.type("#search", query)
            self.assertEqual(listed(), expected)
        browser.type("#search", "")
        browser.click("#shard [value='160']")
        browser.click("[data-kind=partition]")
        self.assertEqual(listed(), ["M1", "D1", "L3", "F2", "C1"])
        self.assertEqual(frame()["dashed"], [])

    def test_pan_zoom_scrub_and_play(self) -> None:
        self.open(short_incident())
        press("+", "d")
        self.assertIn("3.9 s from 2026-01-02 02:59:59.880", view())
        point_at("chart", 900, 5).click_and_hold().move_by_offset(-500, 0).release().perform()
        self.assertIn("3.9 s from 2026-01-02 03:00:01.", view())
        point_at("axis", 200, 9).click_and_hold().move_by_offset(300, 0).release().perform()
        browser.shows("#now", "03:00:02")
        press(" ")
        browser.shows("#now", "^(?!03:00:02)")
        press(" ")
        self.assertEqual(texts("#now"), texts("#now"))
        point_at("overview", 1385, 9).click_and_hold().move_by_offset(15, 0).release().perform()
        self.assertIn("min from 2026-01-02 07:5", view())
        browser.click("#speed [value='600']")
        browser.click("#play")
        browser.shows("#play, #now", "Play\n08:00:00.000")

    def test_a_calm_report(self) -> None:
        for timeline in ({**report([], []), "from": 0, "to": 0, "lanes": []}, report([], [])):
            self.open(timeline)
            press("jkz+-0")
            self.assertEqual(texts("#list"), ["No events were found in this period."])
            self.assertEqual(browser.complaints(), [])
        browser.photograph("calm")

    def test_hostile_text_stays_text(self) -> None:
        self.open(hostile())
        press("j")
        frame()
        for selector in ("#title", "#summary", "#notes li", "#details b", "#details p", "#details pre", ".link div.dim"):
            self.assertEqual(browser.value("document.querySelector(arguments[0]).textContent", selector), HOSTILE)
        self.assertEqual(browser.value("[document.scripts.length, document.images.length]"), [2, 0])
        browser.photograph("hostile")

    def test_a_report_of_hostile_logs(self) -> None:
        markup = "<!--<script></script><img/src=x/onerror=alert(1)>"
        logs = []
        for node, peers in ((1, [3]), (2, [3]), (3, [1, 2])):
            events = [(0, "info", "node.core.started boot=1")]
            events += [(at, "warn", f"peer.silent state={state} for_ms={(at - 10) * 1000} peer={peer} reason=no_messages")
                       for at, state in ((11, "began"), (15, "ended")) for peer in peers]
            if node == 1:
                events += [(12, "info", "raft.leader.won shard=16 term=2 reason=leader_silent previous=3"),
                           (13, "warn", f'rpc.slow method={markup} keyspace="{markup}\u2028\udcff" ms=2000 shard=16 asked=3 waited=leader'),
                           (20, "error", f'store.failed error="{markup}\u2028\udcff\x1b"')]
            lines = [f"ts=2026-01-02T03:00:{at:02}.{i:06}Z hlc=0 level={level} event={text} node={node}\n"
                     for i, (at, level, text) in enumerate(sorted(events))]
            logs.append(self.page.with_name(f"<b>\udcff{node}.log"))
            logs[-1].write_text("".join(lines), "utf-8", "surrogateescape")
        subprocess.run([ROOT / "bazel-bin/api/cli/lightcone", "report", *logs, "--html", self.page], stdout=subprocess.DEVNULL, check=True)
        self.open()
        point_at("chart", *frame()["texts"]["partition"]).click().perform()
        browser.shows("#details", "Node 3 was partitioned.*event=peer.silent.*EFFECTS.*shard 16")
        for event in ("rpc.slow", "store.failed"):
            browser.type("#search", event + Keys.ENTER)
            self.assertIn(markup, browser.shows("#details pre", f"event={event}.*")[0])
        self.assertEqual(browser.value("[document.scripts.length, document.images.length]"), [2, 0])
        browser.photograph("report")

    def test_delayed_messages_do_not_hide_the_others(self) -> None:
        rows = [[0, 10_000_000, 1, 2, 0]] * 1000 + [[5_000_000, 1000, 2, 3, 0]]
        self.open({**report([], []), "clock": "elapsed", "from": 0, "to": 10_000_000,
                   "messages": {"outcomes": ["delivered"], "types": {"Ping": {"kind": "election", "fields": [], "rows": rows}}}})
        browser.shows("#crowded", "1,001 messages are drawn as rates")
        browser.type("#search", "node 3" + Keys.ENTER)
        browser.type("#search", "")
        browser.shows("#crowded", "1,000 delayed messages")
        self.assertIn("Ping", frame()["texts"])

    def test_the_policy_blocks_other_scripts_and_requests(self) -> None:
        self.page.write_text(render(report([], [])) + "<script>window.ran = true</script>", "utf-8")
        self.open()
        self.assertIsNone(browser.value("window.ran"))
        self.assertEqual(browser.value("fetch('data:,x').then(() => 'loaded', error => error.name)"), "TypeError")
        self.assertRegex(" ".join(browser.complaints()), "(?s)script-src.*default-src")

    def test_the_largest_report_draws_only_what_is_in_view(self) -> None:
        timeline = largest()
        self.open(timeline)
        self.assertLess(len(listed()), 50)
        browser.shows("#crowded", "Too many arrows")
        last = next(it for it in reversed(timeline["items"]) if it["lanes"] == [63])
        self.assertNotIn("node 63", frame()["texts"])
        press("/", last["id"], Keys.ENTER)
        self.assertIn("node 63", frame()["texts"])
        browser.click("#details .link")
        browser.shows("#details .more", "29 left")
        browser.click("#details .more")
        self.assertEqual(len(texts("#details .link")), 40)
        browser.photograph("largest")

    def test_a_simulation_shows_an_election(self) -> None:
        self.assertEqual(simulate("--seed", 17, "--once", "--html", self.page).returncode, 0)
        _, _, node, shard, _, term = [it for it in data_of(self.page.read_text("utf-8"))["roles"] if it[4] == "leader"][-1]
        self.open()
        browser.photograph("simulation")
        browser.click(f"#shard [value='{shard}']")
        browser.type("#search", f"leads term {term}" + Keys.ENTER)
        self.assertEqual(texts("#roles td")[node - 1], f"leader {term}")
        browser.type("#search", f"RequestVote granted delivered term {term}")
        frame()
        browser.click("#row-0")
        browser.shows("#details", rf"→ node {node}, shard {shard}, term {term}, delivered Sent [\d.]+ s Delivered")
        self.assertLessEqual({f"candidate, term {term}", "RequestVote granted"}, set(frame()["texts"]))
        browser.type("#search", "")
        browser.photograph("election")

    def test_a_failed_simulation_opens_at_its_failure(self) -> None:
        simulate(*failing_run("assertion", "ASSERT failed"), "--html", self.page)
        self.open()
        browser.shows("#failure", f"Failed at {texts('#now')[0]}: ASSERT failed")
        browser.photograph("failure")
