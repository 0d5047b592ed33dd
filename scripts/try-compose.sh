#!/usr/bin/env bash
# Tests docker-compose.yml with Docker, in a separate project (quorate-trial) with new volumes. It reads and writes
# through each port, runs clients on the host and in the Compose network, kills the leader's container, grows the cluster
# from three nodes to five, deletes one node's volume, and shrinks the cluster again. A writer runs throughout, and every
# acknowledged write must exist at the end. Containers and volumes are always removed.
# Needs Docker, curl, a built dist/ and the ports 7700, 7710, ... 7740.
set -euo pipefail
cd "$(dirname "$0")/.."

if docker compose version >/dev/null 2>&1; then engine=(docker compose); else engine=(docker-compose); fi
compose() { "${engine[@]}" -p quorate-trial --profile five "$@"; }

work=$(mktemp -d)
cleanup() {
  compose down --volumes >"$work/down" 2>&1 || cat "$work/down" >&2
  rm -rf "$work"
}
trap cleanup EXIT
fail() { echo "FAILED: $*" >&2; compose logs --tail 20 >&2; exit 1; }

url() { echo "http://127.0.0.1:$((7690 + 10 * $1))"; }
leader() { curl -sS -m 5 "$(url "$1")/v1/status" | sed -n 's/.*"leader":{"name":"n\([0-9]\)".*/\1/p'; }
# within SECONDS COMMAND...: retries a command until it succeeds, and prints how long that took.
within() {
  local limit=$1 start=$SECONDS
  shift
  until "$@"; do ((SECONDS - start < limit)) || return 1; sleep 0.5; done
  echo "  after $((SECONDS - start)) s"
}
healthy() { [[ $(docker inspect -f '{{.State.Health.Status}}' "$(compose ps -q "$1")") == healthy ]]; }
ready() { curl -sf -m 2 -o "$work/ready" "$(url "$1")/readyz"; }
voters() { curl -sS -m 5 "$(url 1)/v1/cluster" | grep -o '"kind":"voter"' | wc -l; }
vote() { (($(voters) == $1)); }

echo "building"
compose build >"$work/build" 2>&1 || { cat "$work/build" >&2; fail "the image could not be built"; }

echo "starting three nodes"
compose up -d n1 n2 n3 >"$work/up" 2>&1 || { cat "$work/up" >&2; fail "the containers could not be started"; }
for name in n1 n2 n3; do within 120 healthy $name || fail "$name was not healthy within two minutes"; done

echo "writing through each node, reading through each other"
for writer in 1 2 3; do
  curl -sSf -m 10 -X PUT --data-binary "from n$writer" "$(url $writer)/v1/kv/hello/$writer" || fail "a write through n$writer"
  for reader in 1 2 3; do
    [[ $(curl -sSf -m 10 "$(url $reader)/v1/kv/hello/$writer") == "from n$writer" ]] || fail "a read through n$reader"
  done
done

# Runs a client that follows the advertised addresses. Each address must reach the member that advertises it.
cat >"$work/follow.mjs" <<'END'
const { Client } = await import(process.env.CLIENT)
const [endpoint, count] = [process.env.ENDPOINT, Number(process.env.COUNT)]
const client = new Client({ endpoints: endpoint, followAdvertised: true, timeoutMs: 30_000 })
await client.put('follow', endpoint)
const { members } = await client.cluster()
const etcd = await (await fetch(`${endpoint}/v3/cluster/member/list`, { method: 'POST', body: '{}' })).json()
const urls = [...members.map(({ name, url }) => [name, url]), ...etcd.members.map(({ name, clientURLs }) => [name, clientURLs[0]])]
if (urls.length !== 2 * count) throw new Error(`expected ${count} members: ${urls.join(' ')}`)
for (const [name, url] of urls) {
  const status = await (await fetch(`${url}/v1/status`)).json()
  if (status.name !== name) throw new Error(`${url} leads to ${status.name}, not to ${name}`)
}
for (const deadline = Date.now() + 90_000; client.endpoints.length < count; await client.get('follow'))
  if (Date.now() > deadline) throw new Error(`the client uses only ${client.endpoints.join(' ')}`)
  else await new Promise((resolve) => setTimeout(resolve, 200))
console.log(`  ${client.endpoints.join(' ')}`)
await client.close()
END
follow() {
  echo "following advertised addresses from the host and from another container"
  CLIENT=$PWD/dist/bundle/client.js ENDPOINT=$(url 1) COUNT=$1 node "$work/follow.mjs" || fail "the client on the host"
  docker run --rm -i --network quorate-trial_default --entrypoint node \
    -e CLIENT=/opt/quorate/dist/bundle/client.js -e ENDPOINT=http://n1:7700 -e COUNT="$1" \
    "$(docker inspect -f '{{.Image}}' "$(compose ps -q n1)")" --input-type=module <"$work/follow.mjs" ||
    fail "the client in the Compose network"
}
follow 3

victim=$(leader 1)
survivor=$((victim % 3 + 1))
echo "killing the leader, n$victim, while writing through n$survivor"
touch "$work/acknowledged"
(
  for ((number = 0; ; number++)); do
    if curl -sf -m 10 -X PUT --data-binary "$number" "$(url $survivor)/v1/kv/load/$number"; then echo "$number" >>"$work/acknowledged"; fi
  done
) &
writer=$!
sleep 2
docker kill "$(compose ps -q "n$victim")" >"$work/kill"
more() { (($(wc -l <"$work/acknowledged") > before + 10)); }
writes_continue() {
  before=$(wc -l <"$work/acknowledged")
  within 10 more || fail "no write was acknowledged within 10 s after $1"
}
writes_continue "the leader was killed"
docker start "$(compose ps -aq "n$victim" 2>"$work/ps" || compose ps -q "n$victim")" >"$work/start"
within 60 ready "$victim" || fail "n$victim did not come back"

echo "growing to five nodes"
compose up -d >"$work/up" 2>&1 || { cat "$work/up" >&2; fail "the new containers could not be started"; }
within 90 vote 5 || fail "n4 and n5 did not become voters"
writes_continue "two nodes joined"
follow 5

echo "deleting the volume of n$victim"
compose rm --stop --force "n$victim" >"$work/rm" 2>&1
docker volume rm "quorate-trial_n$victim" >"$work/rm"
compose up -d >"$work/up" 2>&1 || { cat "$work/up" >&2; fail "n$victim could not be started again"; }
within 120 ready "$victim" || fail "n$victim did not rejoin"
writes_continue "n$victim was replaced"

echo "shrinking to three nodes"
compose exec -T n1 quorate member remove n4 n5 --timeout 60s || fail "n4 and n5 could not be removed"
compose rm --stop --force n4 n5 >"$work/rm" 2>&1
vote 3 || fail "$(voters) nodes vote"
writes_continue "two nodes left"
kill "$writer"
wait "$writer" 2>"$work/wait" || true

total=$(wc -l <"$work/acknowledged")
echo "looking for $total acknowledged writes through n$victim"
while read -r number; do
  [[ $(curl -sSf -m 10 "$(url "$victim")/v1/kv/load/$number") == "$number" ]] || fail "write $number is lost"
done <"$work/acknowledged"
echo "passed"
