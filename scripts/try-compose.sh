#!/usr/bin/env bash
# Tests docker-compose.yml with Docker, in a separate project (quorate-trial) with new volumes. It reads and writes
# through each port, runs clients on the host and in the Compose network, kills the leader's container, grows the cluster
# from three nodes to five, creates a store, deletes one node's volume, and shrinks the cluster again. A writer runs
# throughout, and every acknowledged write must exist at the end. It then stops and resets the cluster, and restores a
# backup while another program has port 8000. Finally, it grows a cluster that has HTTPS and its own peer secret.
# Containers and volumes are always removed.
# Needs Docker, curl, openssl, a built dist/ and the ports 7700, 7710, ... 7740, each also plus 100, 200 and 300.
set -euo pipefail
cd "$(dirname "$0")/.."

if docker compose version >/dev/null 2>&1; then engine=(docker compose); else engine=(docker-compose); fi
without_profile() { (cd "$project" && "${engine[@]}" -p quorate-trial "$@"); }
compose() { without_profile --profile five "$@"; }

work=$(mktemp -d)
# Compose runs in a copy of the build context, so that the trial neither reads nor changes your .env and certificates.
project=$work/project
mkdir "$project"
{ sed -n 's/^!//p' .dockerignore && ls .dockerignore Dockerfile docker-compose.yml compose.*; } | tar -cf - -T - | tar -xf - -C "$project"
cleanup() {
  for job in $(jobs -pr); do kill "$job" || true; done
  compose down --volumes >"$work/down" 2>&1 || cat "$work/down" >&2
  rm -rf "$work"
}
trap cleanup EXIT
fail() { echo "FAILED: $*" >&2; compose logs --tail 20 >&2; exit 1; }

scheme=http
url() { echo "$scheme://127.0.0.1:$((7690 + 10 * $1))"; }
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

# A trial that was killed leaves its containers and volumes behind.
compose down --volumes >"$work/down" 2>&1 || { cat "$work/down" >&2; fail "the previous trial could not be removed"; }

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

echo "running the CLI without flags in the containers"
doctor() { compose exec -T "$1" quorate doctor >"$work/doctor" 2>&1 && ! grep -q unreachable "$work/doctor"; }
for name in n1 n2; do within 60 doctor $name || { cat "$work/doctor" >&2; fail "quorate doctor in $name"; }; done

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

echo "creating a store on n1 to n3, and using it through all five nodes, of which n4 and n5 relay"
quorate() { node dist/cli/quorate.cjs "$@" --endpoints "$(url $survivor)"; }
store_url() { echo "http://127.0.0.1:$((7790 + 10 * $1))"; }
store_has() { [[ $(curl -sf -m 10 "$(store_url "$1")/v1/kv/hello/$2") == "from n$2" ]]; }
store_ready() { curl -sf -m 2 -o "$work/ready" "$(store_url "$1")/readyz"; }
store_healthy() { [[ $(curl -sf -m 10 "$(url $survivor)/v1/stores") == *'"health":"healthy"'* ]]; }
quorate store create orders --on n1,n2,n3 || fail "the store could not be created"
for through in 1 2 3 4 5; do
  within 30 store_ready $through || fail "the store's port on n$through is not ready"
  curl -sSf -m 10 -X PUT --data-binary "from n$through" "$(store_url $through)/v1/kv/hello/$through" ||
    fail "a write to the store through n$through"
done
for through in 1 2 3 4 5; do store_has $through $((through % 5 + 1)) || fail "a read from the store through n$through"; done
[[ $(quorate get hello/5 --store orders) == "from n5" ]] || fail "the CLI on the host did not read from the store"
[[ $(compose exec -T n4 quorate get hello/5 --store orders) == "from n5" ]] || fail "the CLI on n4 did not read from the store"
[[ $(curl -s -m 10 -o "$work/main" -w '%{http_code}' "$(url 1)/v1/kv/hello/5") == 404 ]] || fail "a write to the store reached main"

echo "deleting the volume of n$victim"
compose rm --stop --force "n$victim" >"$work/rm" 2>&1
docker volume rm "quorate-trial_n$victim" >"$work/rm"
compose up -d >"$work/up" 2>&1 || { cat "$work/up" >&2; fail "n$victim could not be started again"; }
within 120 ready "$victim" || fail "n$victim did not rejoin"
writes_continue "n$victim was replaced"
within 120 store_healthy || fail "n$victim did not rejoin the store"
within 30 store_has "$victim" 5 || fail "a read from the store through n$victim"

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

quietly() { "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; fail "$*"; }; }
with_backup() { quietly without_profile run --rm -v "$work/main.backup:/main.backup:ro" n1 "$@"; }
last=$(tail -1 "$work/acknowledged")
has_last_write() { [[ $(curl -sf -m 10 "$(url "$1")/v1/kv/load/$last") == "$last" ]]; }

echo "stopping the cluster, and starting it with its data"
quietly compose down
quietly without_profile up -d
for node in 1 2 3; do within 120 has_last_write $node || fail "n$node did not keep its data"; done

echo "taking a backup"
without_profile exec -T n1 quorate backup - --store main >"$work/main.backup" || fail "the backup"
chmod a+r "$work/main.backup"
with_backup backup verify /main.backup

echo "getting an admin token with the generated secret"
rescue() {
  without_profile exec -T n1 sh -c '(printenv QUORATE_PEER_SECRET | grep . || cat /secret/peer-secret) |
    quorate auth rescue --peer n1:7701 --peer-secret-file /dev/stdin' >"$work/token"
}
rescue || fail "the generated secret gave no admin token"

echo "resetting the cluster"
quietly compose down --volumes
own=label=com.docker.compose.project=quorate-trial
left=$(docker ps -aq --filter $own && docker volume ls -q --filter $own)
[[ -z $left ]] || fail "the reset kept $left"

echo "restoring the backup while another program has port 8000"
node -e 'http.createServer((_, response) => response.end("other")).listen(8000, "127.0.0.1")' &
within 30 curl -sf -o "$work/other" http://127.0.0.1:8000 || fail "the other program did not start"
with_backup restore /main.backup --data-dir /data --name n1 --peer-advertise n1:7701 --dead n1,n2,n3
echo HOST_PORT_8000= >"$project/.env"
quietly without_profile up -d
for node in 1 2 3; do within 120 has_last_write $node || fail "n$node does not serve the restored data"; done
within 120 vote 3 || fail "$(voters) nodes vote after the restore"

echo "starting a cluster with HTTPS and its own secret"
quietly compose down --volumes
tls=$project/tls
mkdir "$tls"
quietly openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=trial -addext subjectAltName=IP:127.0.0.1 \
  -keyout "$tls/key.pem" -out "$tls/cert.pem"
cp "$tls/cert.pem" "$tls/ca.pem"
chmod -R a+rX "$tls"
secret=$(openssl rand -hex 32)
cat >"$project/.env" <<END
QUORATE_PEER_SECRET=$secret
COMPOSE_FILE=docker-compose.yml:compose.tls.yml
QUORATE_TLS=require
HOST_PORT_8000=
END
export CURL_CA_BUNDLE=$tls/ca.pem
scheme=https
quietly without_profile up -d
for node in 1 2 3; do within 120 ready $node || fail "n$node does not serve HTTPS"; done
curl -sSf -m 10 -X PUT --data-binary "$last" "$(url 1)/v1/kv/load/$last" || fail "a write over HTTPS"

echo "growing it to five nodes, which must keep both"
echo COMPOSE_PROFILES=five >>"$project/.env"
quietly without_profile up --build -d
within 120 vote 5 || fail "n4 and n5 did not become voters"
for node in 1 2 3 4 5; do
  within 60 has_last_write $node || fail "n$node does not serve HTTPS"
  if scheme=http has_last_write $node; then fail "n$node serves plain HTTP"; fi
  [[ $(compose exec -T "n$node" printenv QUORATE_PEER_SECRET) == "$secret" ]] || fail "n$node has another secret"
done
rescue || fail "the secret in .env gave no admin token"
echo "passed"
