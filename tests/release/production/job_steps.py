# SPDX-License-Identifier: Apache-2.0
"""All four kinds of job under the package's unit and the runner role, with MinIO and a webhook receiver. They run through the steps in between."""
import os
import signal
import time
from typing import Any

from deployment import Deployment
from programs import until
from s3_mock import NAME
from webhook import SECRET

RUNNERS = ("lightcone-jobs", "lightcone-jobs-2")
S3 = "--s3-config /etc/lightcone/jobs/s3.conf"
JOBS = {"backup": f"--all --to s3://{NAME}/backups --s3-config s3.conf --key-file backup.key --keep 30d --interval 2s",
        "ledger": f"--keyspace shop --to s3://{NAME}/ledger --s3-config s3.conf --signing-key shop.key --interval 2s",
        "outbox": "--keyspace shop --topic hooks --to {url}/outbox --secret-file hook.secret",
        "feed": "--keyspace shop --scan --prefix order/ --to {url}/feed --secret-file hook.secret"}


def listed(site: Deployment) -> dict[str, Any]:
    return {it["name"]: it for it in site.json("job list")["jobs"]}


def owners(site: Deployment) -> set[str]:
    return {(it["runner"] or "/").rsplit("/")[1] for it in listed(site).values()}


def catch_up(site: Deployment) -> None:
    """Every order so far has reached every destination, and so has a new message."""
    orders, message = site.app.paid.copy(), os.urandom(8).hex()
    now = int(site.json("txn run shop -", f"emit hooks key {message}\n")["timestamp"])
    try:
        until("the jobs", lambda: all(it["state"] == "running" and int(it["position"]) >= now for it in listed(site).values()))
    except AssertionError as error:
        raise AssertionError(f"{error}\n{site.cli('job list')}") from None
    assert message.encode() in site.receiver.bodies("/outbox")
    sent = {it.get("key") for it in site.receiver.events("/feed")}
    assert orders and set(site.cli(f"kv scan shop --prefix order/ --keys-only --at {now}").split()) <= sent
    assert site.json(f"ledger verify s3://{NAME}/ledger {S3} --public-key shop.pub --live shop")["gaps"] == []
    site.cli(f"backup restore s3://{NAME}/backups {S3} --key-file /etc/lightcone/jobs/backup.key --keyspace shop --until {now} --into drill2")
    site.app.audit("drill2", orders)
    site.cli("keyspace delete drill2")


def start(site: Deployment) -> None:
    assert site.state(RUNNERS[0], "UnitFileState") == "disabled"
    site.shell("cat >minio.crt", site.minio.certificate.read_text())
    site.shell("cat >s3.conf", "".join(f"{name}={value}\n" for name, value in site.minio.settings("/etc/lightcone/jobs/minio.crt").items()))
    site.shell(f"""echo {SECRET} >hook.secret; head -c 32 /dev/urandom | base64 >backup.key; lightcone ledger keygen example.com/jobs --out shop
        install -D -m 640 -g lightcone -t /etc/lightcone/jobs minio.crt s3.conf hook.secret backup.key shop.key
        cp /lib/systemd/system/{RUNNERS[0]}.service /etc/systemd/system/{RUNNERS[1]}.service
        systemctl daemon-reload; lightcone outbox topics create shop hooks""")
    site.shell("cat >/etc/lightcone/jobs.env", f"LIGHTCONE_ADDRESS={site.addresses}\nLIGHTCONE_CERTS=/etc/lightcone/tls/jobs\n")
    site.cli("grant add jobs runner")
    site.start(*RUNNERS)
    for kind, options in JOBS.items():
        site.cli(f"job create {kind} {kind} {options.format(url=site.receiver.url)}")
    until("the first backup", lambda: int(listed(site)["backup"].get("position", 0)))
    catch_up(site)
    assert "may not write" in site.cli("kv put shop tickets 0 --certs certs/jobs", code=1)
    site.cli("job pause feed")
    site.shows("job show feed", "state +paused")
    site.shows("cluster status", "job feed is paused")
    site.cli("job resume feed")
    until("the lag of each job", lambda: {it["name"] for it in site.prometheus.query("lightcone_job_lag_seconds")} == {*JOBS, "(pins)"})


def takeover(site: Deployment) -> None:
    """Each runner fails with all of its processes, while it has every job."""
    catch_up(site)
    site.stop(RUNNERS[1])
    for (failing, other), number in zip((RUNNERS, RUNNERS[::-1]), (signal.SIGSTOP, signal.SIGKILL)):
        until("a single runner", lambda: owners(site) == {site.state(failing, "MainPID")})
        site.start(other)
        site.release(failing)
        site.shell(f"systemctl kill --signal={number.name} {failing}" + (f"; systemctl stop {failing}" if number == signal.SIGKILL else ""))
        began = time.monotonic()
        until("the takeover", lambda: owners(site) == {site.state(other, "MainPID")})
        print(f"takeover after {number.name}: {time.monotonic() - began:.0f} s")
        site.app.advance()
        if number == signal.SIGSTOP:
            site.shell(f"systemctl kill --signal=CONT {failing}; systemctl stop {failing}")
    catch_up(site)
    assert sum(it["keyspace"] == "shop" for it in site.json(
        f"backup list s3://{NAME}/backups {S3} --key-file /etc/lightcone/jobs/backup.key")["backups"]) == 1
    site.stop(RUNNERS[0])


def restored(site: Deployment) -> None:
    assert {name: it["state"] for name, it in listed(site).items()} == dict.fromkeys(JOBS, "paused")
    for name in JOBS:
        site.cli(f"job delete {name}")
    site.cli("keyspace delete lightcone-jobs; lightcone keyspace erase lightcone-jobs")
