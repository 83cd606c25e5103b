"""A worker for a queue of Troupe, over the HTTP API. It needs Python 3.15 and no packages."""

import http.client
import json
import logging
import signal
import threading
import time
import traceback
import urllib.error
import urllib.parse
import urllib.request

log = logging.getLogger("troupe")

# After these errors, the same request may succeed later or at another node.
PASSING = {"UNREACHABLE", "NO_QUORUM", "OVERLOADED", "CLOSED", "TIMEOUT", "OUTCOME_UNKNOWN"}
# After these, the message belongs to another worker.
LOST = {"FENCED", "LEASE_LOST"}
PAUSE_SECONDS = 0.5
BODY_LIMIT_BYTES = 6 * 2**20


class TroupeError(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


class Reject(Exception):
    """Raise this in a handler to make the message a dead letter without further attempts."""


class Client:
    """Calls one node, and the next one after that node has failed."""

    def __init__(self, urls, token):
        self.urls = [url.strip().rstrip("/") for url in urls]
        self.headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        self.current = 0

    def call(self, method, path, query, body=None, timeout=15):
        used = self.current
        url = f"{self.urls[used]}/api/{path}?{urllib.parse.urlencode(query)}"
        data = None if body is None else json.dumps(body, allow_nan=False).encode()
        if data is not None and len(data) > BODY_LIMIT_BYTES:
            # The node would close the connection during the upload, which looks like an outage.
            raise TroupeError("TOO_LARGE", f"a request may have {BODY_LIMIT_BYTES} bytes, got {len(data)}")
        try:
            return self._send(urllib.request.Request(url, data, self.headers, method=method), timeout)
        except TroupeError as error:
            if error.code in PASSING:
                self.current = (used + 1) % len(self.urls)
            raise

    def _send(self, request, timeout):
        try:
            try:
                with urllib.request.urlopen(request, timeout=timeout) as answer:
                    return json.load(answer)
            except urllib.error.HTTPError as answer:
                error = json.load(answer)["error"]
                raise TroupeError(error["code"], error["message"]) from None
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError) as error:
            # The node is away, or a proxy has answered in its place.
            raise TroupeError("UNREACHABLE", f"{request.host}: {error}") from None


class Job:
    """A received message. Its changes take effect together with the acknowledgement, or not at all."""

    def __init__(self, message, deadline):
        self.id, self.key, self.value = message["id"], message["key"], message["value"]
        self.headers, self.attempt, self.receipt = message["headers"], message["attempt"], message["receipt"]
        self.due_at = message.get("dueAt")  # Only the message of a schedule has this time.
        # Set when the worker no longer has the message. The handler should then stop.
        self.lost = threading.Event()
        self._deadline = deadline
        self._changes = {}
        self._progress = {}
        self._settlement = None

    def progress(self, value):
        """Stores a value with the message at the next renewal of its lease."""
        self._progress = {"progress": _copy(value)}

    def set(self, map, key, value, **options):
        self._add("set", {"map": map, "key": key, "value": value, **options})

    def delete(self, map, key):
        self._add("delete", {"map": map, "key": key})

    def send(self, queue, value, **options):
        self._add("send", {"queue": queue, "value": value, **options})

    def publish(self, topic, value, **options):
        self._add("publish", {"topic": topic, "value": value, **options})

    def _add(self, kind, change):
        self._changes.setdefault(kind, []).append(_copy(change))


class Worker:
    """Runs `handler(job)` for each message, in a thread of its own. The returned value is the result."""

    def __init__(self, client, queue, handler, concurrency=8, lease_seconds=30, grace_seconds=20):
        self.client, self.queue, self.handler = client, queue, handler
        self.concurrency, self.lease_seconds, self.grace_seconds = concurrency, lease_seconds, grace_seconds
        self._jobs = {}
        self._changed = threading.Condition()
        self._stop_at = None

    def run(self):
        """Works until SIGTERM or SIGINT. Then it finishes its jobs, and gives back those that take too long."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: self.stop())
        threading.Thread(target=self._keep_settling, daemon=True).start()
        try:
            while self._stop_at is None:
                if self._wait(lambda: len(self._jobs) < self.concurrency, PAUSE_SECONDS):
                    self._receive()
        finally:
            self.stop()
            self._wait(lambda: not self._jobs, self._stop_at - time.monotonic())
            for job in self._snapshot():
                self._finish(job, {"outcome": "release"})
                job.lost.set()
            self._wait(lambda: not self._jobs, self.lease_seconds)

    def stop(self):
        if self._stop_at is None:
            self._stop_at = time.monotonic() + self.grace_seconds

    def _receive(self):
        limit = min(100, self.concurrency - len(self._jobs))
        # A short wait lets the worker notice a signal soon.
        query = {"queue": self.queue, "limit": limit, "wait": 2000, "lease": self._lease(), "consumer": "python"}
        try:
            messages = self.client.call("POST", "receive", query)["messages"]
        except TroupeError as error:
            if error.code not in PASSING | LOST:
                raise
            log.warning("cannot receive: %s", error)
            time.sleep(PAUSE_SECONDS)
            return
        for message in messages:
            job = Job(message, time.monotonic() + self.lease_seconds)
            with self._changed:
                self._jobs[job.receipt] = job
            if self._stop_at is None:
                threading.Thread(target=self._handle, args=(job,), daemon=True).start()
            else:
                self._finish(job, {"outcome": "release"})

    def _handle(self, job):
        try:
            result = _copy(self.handler(job))
            self._finish(job, {"outcome": "acknowledge", "result": result, **job._changes})
        except BaseException as error:
            log.warning("message %s has failed: %r", job.id, error)
            # Troupe keeps the beginning of a stack, and Python names the failed line at the end.
            failure = {"name": type(error).__name__, "message": str(error), "stack": traceback.format_exc()[-1400:]}
            self._finish(job, {"outcome": "reject" if isinstance(error, Reject) else "retry", "error": failure})

    def _finish(self, job, settlement):
        with self._changed:
            job._settlement = job._settlement or settlement
            self._changed.notify_all()

    def _keep_settling(self):
        """Sends the settlements of all finished jobs in one request, and with them the renewals that are due."""
        renew_at = 0
        while True:
            self._wait(lambda: any(job._settlement for job in self._jobs.values()), renew_at - time.monotonic())
            is_due = time.monotonic() >= renew_at
            if is_due:
                renew_at = time.monotonic() + min(2, self.lease_seconds / 4)
            renewal = {"outcome": "extend", "lease": self._lease()}
            jobs = [job for job in self._snapshot() if is_due or job._settlement]
            batch = [(job, job._settlement or {**renewal, **job._progress}) for job in jobs]
            if batch and not self._settle(batch):
                time.sleep(PAUSE_SECONDS)

    def _settle(self, batch):
        """Returns False if a settlement must be sent again."""
        began = time.monotonic()
        body = {"settlements": [{"receipt": job.receipt, **settlement} for job, settlement in batch]}
        try:
            failed = self.client.call("POST", "messages/settle", {"queue": self.queue}, body)["failed"]
            errors = {each["receipt"]: TroupeError(each["error"]["code"], each["error"]["message"]) for each in failed}
        except TroupeError as error:
            if error.code not in PASSING and len(batch) > 1:
                # One settlement is wrong, or all together are too large. That must not hold up the others.
                return all([self._settle([one]) for one in batch])
            errors = {job.receipt: error for job, _ in batch}
        for job, settlement in batch:
            self._note(job, settlement["outcome"], errors.get(job.receipt), began)
        return not any(error.code in PASSING for error in errors.values())

    def _note(self, job, outcome, error, began):
        if error is None and outcome == "extend":
            job._deadline = began + self.lease_seconds
        elif error is None:
            self._forget(job)
        elif error.code in PASSING and time.monotonic() < job._deadline:
            log.warning("cannot settle message %s yet: %s", job.id, error)
        elif error.code not in PASSING | LOST and outcome in ("acknowledge", "extend"):
            # Troupe has refused the result, the changes or the progress, so this attempt has failed.
            log.warning("message %s has failed: %s", job.id, error)
            job._settlement = {"outcome": "retry", "error": str(error)}
            job.lost.set()
        else:
            # Troupe delivers the message again, unless an earlier request has settled it.
            log.warning("message %s is lost: %s", job.id, error)
            job.lost.set()
            self._forget(job)

    def _forget(self, job):
        with self._changed:
            del self._jobs[job.receipt]
            self._changed.notify_all()

    def _snapshot(self):
        with self._changed:
            return list(self._jobs.values())

    def _wait(self, condition, seconds):
        with self._changed:
            return self._changed.wait_for(condition, max(0, seconds))

    def _lease(self):
        return round(self.lease_seconds * 1000)


def _copy(value):
    """Raises an error in the handler, and not later, if JSON cannot hold the value."""
    return json.loads(json.dumps(value, allow_nan=False))
