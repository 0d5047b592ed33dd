"""Keeps a stock level in Quorate: writes, compare-and-swap and a watch over HTTP."""

import json
import os
import re
import time
import uuid
from http.client import HTTPException
from itertools import cycle, islice
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen

LOCAL_CLUSTER = "http://127.0.0.1:7700,http://127.0.0.1:7710,http://127.0.0.1:7720"
ENDPOINTS = os.environ.get("QUORATE_ENDPOINTS", LOCAL_CLUSTER).split(",")


def send(message):
    """Raises HTTPError only for a node's response. A proxy's 404 says nothing about a key."""
    try:
        # An idle watch receives an event every five seconds, so this timeout suits it too.
        response = urlopen(message, timeout=16)
    except HTTPError as error:
        if "Quorate-Node" in error.headers:
            raise
        response = error
    if "Quorate-Node" not in response.headers:
        response.close()
        raise ConnectionError(f"a proxy responded with status {response.status} instead of a node")
    return response


def request(method, path, headers, body=None):
    """Tries the nodes in turn, and returns the first successful response."""
    for endpoint in islice(cycle(ENDPOINTS), 15):
        try:
            return send(Request(endpoint + path, body, headers, method=method))
        except HTTPError as error:
            if error.code not in (429, 503, 504):
                raise
            failure = error
        except (OSError, HTTPException) as error:
            failure = error
        time.sleep(0.2)
    raise failure


def get(key):
    """Returns the value and its ETag."""
    with request("GET", f"/v1/kv/{quote(key)}", {}) as response:
        return json.load(response), response.headers["ETag"]


def put(key, value, if_match=None):
    """Returns the revision of the write."""
    # All attempts send the same idempotency key, so the write is applied at most once.
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid.uuid4())}
    if if_match is not None:
        headers["If-Match"] = if_match
    with request("PUT", f"/v1/kv/{quote(key)}", headers, json.dumps(value).encode()) as response:
        return int(re.search(r"\d+", response.headers["ETag"])[0])


def sell(key, amount):
    """Reduces the stock. Starts again if another client changes it in the meantime."""
    while True:
        stock, etag = get(key)
        if stock < amount:
            raise ValueError(f"cannot sell {amount}: {key} is {stock}")
        try:
            return put(key, stock - amount, if_match=etag)
        except HTTPError as error:
            if error.code != 412:
                raise


def watch(key, revision):
    """Yields changes from a revision on. After a disconnection, resume at the next revision."""
    query = urlencode({"key": key, "revision": revision})
    with request("GET", f"/v1/watch?{query}", {"Accept": "application/x-ndjson"}) as response:
        for line in response:
            event = json.loads(line)
            if event["event"] in ("put", "delete"):
                yield event
            elif event["event"] in ("compacted", "lagging", "problem"):
                raise RuntimeError(f"the watch failed: {event}")
    raise ConnectionError("the node closed the watch")


if __name__ == "__main__":
    first = put("stock/apples", 10)
    sell("stock/apples", 3)
    sell("stock/apples", 2)
    for change in islice(watch("stock/apples", first), 3):
        print(change["key"], "=", change.get("value"))
