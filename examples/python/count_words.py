"""Counts the words of the documents in a queue. Start a node, and then this worker:

    troupe start --http 127.0.0.1:7480
    export TROUPE_TOKEN=$(troupe token --grant consume:queue:documents --grant write:map:word-counts --grant write:queue:notifications)
    TROUPE_URLS=http://127.0.0.1:7480 python3 count_words.py

A message looks like {"name": "letter", "pages": ["Dear Ann", "Yours, Bob"]}.
"""

import logging
import os

from troupe_worker import Client, Reject, Worker


def count_words(job):
    if not isinstance(job.value, dict) or "pages" not in job.value:
        raise Reject("a document needs pages")  # No further attempt can help.
    name, pages = job.value["name"], job.value["pages"]
    words = 0
    for number, page in enumerate(pages, 1):
        if job.lost.wait(0.05):  # The wait stands for slow work.
            return None  # The worker has lost the message, and Troupe ignores this result.
        words += len(page.split())  # After any other error, Troupe tries again.
        job.progress({"page": number, "of": len(pages)})
    job.set("word-counts", name, words)
    job.send("notifications", f"{name} has {words} words")
    return {"words": words}


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(message)s")
    client = Client(os.environ["TROUPE_URLS"].split(","), os.environ["TROUPE_TOKEN"])
    lease, grace = float(os.environ.get("LEASE_SECONDS", 30)), float(os.environ.get("GRACE_SECONDS", 20))
    Worker(client, "documents", count_words, lease_seconds=lease, grace_seconds=grace).run()
