# Uses the client that openapi-python-client generates. trial.ts describes the steps.
import json
import sys
from base64 import b64decode, b64encode
from io import BytesIO
from uuid import uuid4

from quorate import Client
from quorate.api.default import (
    acquire_lock, add_or_append, execute_transaction, get_cluster, get_key, list_keys, put_key, release_lock,
)
from quorate.models import LockRequest, TxnRequest
from quorate.types import File

url, prefix, given = sys.argv[1:]
client = Client(base_url=url, raise_on_unexpected_status=True)
assert get_cluster.sync(client=client).members[0].name == "n1"

values = []
for at, (_, value) in enumerate(json.loads(given)):
    put_key.sync(f"{prefix}{at}", client=client, body=File(BytesIO(b64decode(value))))
    values.append(b64encode(get_key.sync(f"{prefix}{at}", client=client, max_stale="1m").payload.read()).decode())
keys = [entry.key for entry in list_keys.sync(client=client, prefix=prefix).entries]
count = list_keys.sync(client=client, prefix=prefix, count_only=True).count
added = add_or_append.sync(prefix + "n", client=client, add=-2, idempotency_key=str(uuid4()))
txn = execute_transaction.sync(client=client, body=TxnRequest.from_dict({
    "if": [{"key": prefix + "t", "version": 0}, {"key": prefix + "n", "modRevision": {"=": added.revision}}],
    "then": [{"append": {"key": prefix + "t", "value": "a"}}, {"put": {"key": prefix + "n", "value": "x", "prev": True}}],
}))
assert txn.results[1].put.prev.value == "-2"
lock = acquire_lock.sync(prefix, client=client, body=LockRequest(ttl="10m"))
second = acquire_lock.sync(prefix, client=client, body=LockRequest(ttl=30)).code
was_held = release_lock.sync(prefix, client=client, token=lock.token).was_held
print(json.dumps(dict(
    values=values, keys=keys, count=count, sum=added.value, revision=txn.revision, second=second, wasHeld=was_held,
)))
