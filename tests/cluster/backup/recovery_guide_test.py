# SPDX-License-Identifier: Apache-2.0
"""Runs the drill of docs/how-to/lost-cluster.md as it is printed, against an S3 server on loopback."""
import contextlib
import json
import os
import pathlib
import re
import sqlite3
import subprocess
import tempfile
import time
import unittest

import s3_server
from cluster import LIGHTCONE, LIGHTCONED, ROOT, free_ports, wait
from ports import dev_port
from topic_case import EXAMPLES, PACKAGE

from lightcone import connect


class DrillTest(unittest.TestCase):
    def test_the_shop_continues_on_a_new_cluster(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "s3/backups").mkdir(parents=True)
        proxy = self.enterContext(s3_server.serve(folder / "s3", "user", "secret"))
        environment = dict(PATH=f"{os.path.dirname(LIGHTCONE)}:{os.environ['PATH']}", LIGHTCONED=LIGHTCONED, EXAMPLES=EXAMPLES, PYTHONPATH=PACKAGE,
                           TO="s3://backups/drill", AWS_ENDPOINT_URL=f"http://127.0.0.1:{proxy.server_port}", AWS_ACCESS_KEY_ID="user",
                           AWS_SECRET_ACCESS_KEY="secret", PYTHONDONTWRITEBYTECODE="1")
        ports = dict(zip(("8401", "8024", "8025"), map(str, (dev_port(), *free_ports(2)))))
        page = re.sub("|".join(ports), lambda port: ports[port[0]], (ROOT / "docs/how-to/lost-cluster.md").read_text())
        opening, selling, losing, restoring, cleaning = re.findall(r"(?s)```sh\n(.*?)```", page.split("## Run a drill\n")[1])
        shell = self.enterContext(subprocess.Popen(["bash", "-e"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                                   cwd=folder, env=environment))

        def run(script):
            print("trap 'echo :failed' EXIT", script, "echo :done", sep="\n", file=shell.stdin, flush=True)
            output = ""
            while not (line := shell.stdout.readline()).startswith(":"):
                output += line
            self.assertEqual(line, ":done\n", output)
            return output

        def orders_in(database, table):
            with contextlib.closing(sqlite3.connect(folder / database)) as store:
                return sorted(json.loads(body)["order"] for body, in store.execute(f"SELECT body FROM {table}"))

        run(opening + selling)
        changes = map(json.loads, run("lightcone watch shop --prefix order/ --after 0 --until now --format json").splitlines())
        paid = {change["key"][6:]: int(change["timestamp"]) for change in changes if change["kind"] == "put"}
        lost_at = time.time()
        run(losing)
        mailed = orders_in("mails.db", "mails")
        saved = json.loads(run("lightcone backup list $TO --key-file backup.key --format json"))["backups"][-1]
        run(restoring)
        with connect(f"lightcone://127.0.0.1:{ports['8401']}/shop", certs=str(folder / "cluster/certs/root"), timeout=60) as db:
            orders = {key[6:].decode(): seat for key, seat in db.scan("order/")}
            seats = {key[5:]: state.decode() for key, state in db.scan("seat/")}
            self.assertEqual(int(db.get("tickets")), 1000 - len(seats))
        self.assertEqual({state[5:]: seat for seat, state in seats.items() if state.startswith("sold")}, orders)
        self.assertEqual(orders.keys() & paid.keys(), {order for order, at in paid.items() if at <= int(saved["restorable_until"])})
        self.assertTrue(set() < set(mailed) < orders.keys() - {"new"}, "some mails must have been sent, and some pending")
        wait(lambda: not json.loads(run("lightcone outbox show shop mail --format json"))["effects"], 60, "an empty outbox")
        self.assertEqual([orders_in("mails.db", "mails"), orders_in("sales.db", "sales")], [sorted(orders)] * 2)
        run(cleaning)
        print(f"{len(orders) - 1} of {len(paid)} orders restored; the log ends {lost_at - (int(saved['restorable_until']) >> 12) / 1e6:.1f} s early")
