#!/usr/bin/env bash
# Tests the alerts in scripts/observability/alerts.yaml and the dashboard's queries with Prometheus and real nodes, under
# the load of try-alerts-load.mjs. Needs root, ports 18700 to 18799, prometheus (or $PROMETHEUS), strace and openssl.
#
#   scripts/release/try-alerts.sh           injects the cause of each alert and expects it to fire. Durations in the rules are
#                                           divided by ten, so this takes nine minutes
#   scripts/release/try-alerts.sh rules     runs the unit tests in alerts-test.yaml. Needs only promtool (or $PROMTOOL)
#   scripts/release/try-alerts.sh life 60   runs under load for an hour with a rolling restart every ten minutes; no alert may fire
set -euo pipefail
cd "$(dirname "$0")/../.."
if [[ ${1:-} == rules ]]; then exec "${PROMTOOL:-promtool}" test rules scripts/observability/alerts-test.yaml; fi
node scripts/build/prepare.mjs
root=$PWD
work=$(mktemp -d)
cleanup() {
  jobs -p | xargs -r kill -KILL 2>/dev/null || true
  wait 2>/dev/null || true
  for disk in small full split/n2; do mountpoint -q "$work/$disk" && umount "$work/$disk"; done
  rm -rf "$work"
}
trap cleanup EXIT
cd "$work"
# Kills a node and suppresses bash's job message.
end() { kill -KILL "$1" && wait "$1" 2>/dev/null || true; }
say() { echo "$(date +%T) $*"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

# serve DIRECTORY PORT MEMBERS OPTIONS...: starts a node named after its directory, and sets `pid`.
serve() {
  local directory=$1 port=$2 members=$3
  shift 3
  node "${dist:-$root/dist}/cli/quorate.cjs" serve --name "${directory##*/}" --data-dir "$directory" --initial-cluster "$members" \
    --listen "127.0.0.1:$port" --peer-listen "127.0.0.1:$((port + 1))" --ballast-size 0 "$@" >>"${directory//\//-}.log" 2>&1 &
  pid=$!
}
ready() { until curl -skf -m 2 "$1/readyz" >/dev/null; do sleep 0.2; done; }

# load PORTS...: runs the application against these nodes.
load() { node "$root/scripts/release/try-alerts-load.mjs" "$root/dist/bundle/client.js" "$@" & }

watch() {
  "${PROMETHEUS:-prometheus}" --config.file=prometheus.yaml --storage.tsdb.path=series --web.listen-address=127.0.0.1:18799 \
    >prometheus.log 2>&1 &
}
has_result() { [[ $(curl -sS http://127.0.0.1:18799/api/v1/query --data-urlencode "query=$1") =~ \"value\":\[[0-9.]+,\"[0-9] ]]; }
# check_dashboard JOB: every query must return a number.
check_dashboard() {
  node -p 'require(process.argv[1]).panels.flatMap(({ targets }) => targets.map(({ expr }) => expr)).join("\n")' \
    "$root/scripts/observability/dashboard.json" | sed "s/\$job/$1/g; s/\$store//g; s/\$__rate_interval/1m/g" >queries
  while read -r query; do has_result "$query" || fail "the dashboard has no data for $query"; done <queries
  say "all $(wc -l <queries) queries of the dashboard have data"
}
# Lists the alerts that have fired.
raised() {
  curl -s http://127.0.0.1:18799/api/v1/query \
    --data-urlencode 'query=count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2h]))' |
    grep -o '"alertname":"[^"]*' | cut -d'"' -f4 | sort
}

# -------------------------------------------------------------------------------------------------------------- normal operation

if [[ ${1:-} == life ]]; then
  cp "$root/scripts/observability/alerts.yaml" .
  cat >prometheus.yaml <<END
global: { scrape_interval: 15s, evaluation_interval: 15s }
rule_files: [alerts.yaml]
scrape_configs:
  - { job_name: quorate, static_configs: [{ targets: ['127.0.0.1:18700', '127.0.0.1:18710', '127.0.0.1:18720'] }] }
END
  members=n1=127.0.0.1:18701,n2=127.0.0.1:18711,n3=127.0.0.1:18721
  mkdir calm
  declare -A running
  for n in 1 2 3; do serve calm/n$n $((18690 + 10 * n)) $members; running[$n]=$pid; done
  for n in 1 2 3; do ready "http://127.0.0.1:$((18690 + 10 * n))"; done
  watch
  load 18700 18710 18720
  end_s=$((SECONDS + 60 * ${2:-60}))
  while ((SECONDS < end_s)); do
    for n in 1 2 3; do
      kill -TERM "${running[$n]}" && wait "${running[$n]}"
      serve calm/n$n $((18690 + 10 * n)) $members; running[$n]=$pid
      ready "http://127.0.0.1:$((18690 + 10 * n))"
    done
    say "all nodes were restarted"
    sleep $((end_s - SECONDS < 600 ? (end_s > SECONDS ? end_s - SECONDS : 0) : 600))
  done
  curl -sf http://127.0.0.1:18799/-/ready >/dev/null || fail "Prometheus does not run: $(tail -1 prometheus.log)"
  alerts=$(raised) || true
  [[ -z $alerts ]] || fail "normal operation raised $alerts"
  say "no alert was raised"
  exit
fi

# --------------------------------------------------------------------------------------------------------------- the rules

tenth='s/(for: |\[)(\d+)([mhd])/$1 . $2 * {m => 6, h => 360, d => 8640}->{$3} . "s"/ge'
perl -pe "$tenth; s/for: 60480s/for: 30s/; s/> 3600/> 60/; s/< 600/< 60/" "$root/scripts/observability/alerts.yaml" >alerts.yaml
cat >prometheus.yaml <<END
global: { scrape_interval: 5s, evaluation_interval: 5s }
rule_files: [alerts.yaml]
scrape_configs:
  - { job_name: troubled, static_configs: [{ targets: ['127.0.0.1:18730', '127.0.0.1:18740', '127.0.0.1:18750'] }] }
  - { job_name: old, static_configs: [{ targets: ['127.0.0.1:18760'] }] }
  - { job_name: full, static_configs: [{ targets: ['127.0.0.1:18780'] }] }
  - { job_name: split, static_configs: [{ targets: ['127.0.0.1:18700', '127.0.0.1:18710', '127.0.0.1:18720'] }] }
  - job_name: certificate
    scheme: https
    tls_config: { insecure_skip_verify: true }
    static_configs: [{ targets: ['127.0.0.1:18770'] }]
END

# --------------------------------------------------------------------------------------------------------------- the nodes

mkdir backups small
# A disk that fills up, a backup directory that disappears, and a member that computes wrong digests.
mount -t tmpfs -o size=700m tmpfs small
cp -r "$root/dist" wrong
ln -s "$root/node_modules" "$root/dist" .
cp "$root/package.json" .
sed -i 's/RECORD_TAG=114/RECORD_TAG=115/' wrong/cli/main.cjs
grep -q 'RECORD_TAG=115' wrong/cli/main.cjs || fail "the digest is computed in another way: adapt this script"
troubled=n1=127.0.0.1:18731,n2=127.0.0.1:18741,n3=127.0.0.1:18751
options=(--space-reserve 50MiB --backup-to "$work/backups" --backup-every 1m)
serve small/n1 18730 $troubled "${options[@]}"; first=$pid
serve n2 18740 $troubled "${options[@]}"; second=$pid
dist=$work/wrong serve n3 18750 $troubled "${options[@]}"; third=$pid

# Data whose upgrade is not finished and whose bucket never responds, and a certificate that has expired.
mkdir old && tar -xzf "$root/test/system/compatibility/0.1.0/one-killed.tgz" -C old
AWS_ACCESS_KEY_ID=trial AWS_SECRET_ACCESS_KEY=trial serve old/n1 18760 n1=127.0.0.1:18761 --cluster-token released \
  --history-age 8760h --log-segment-size 4MiB --backup-to s3://missing --backup-endpoint http://127.0.0.1:18769
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key.pem -out new.pem 2>/dev/null
openssl x509 -in new.pem -signkey key.pem -days 0 -out cert.pem
serve certificate 18770 certificate=127.0.0.1:18771 --tls-cert cert.pem --tls-key key.pem

# A healthy node whose disk reaches the reserve later. Its reads and renewals then still succeed.
mkdir full && mount -t tmpfs -o size=700m tmpfs full
serve full/n1 18780 n1=127.0.0.1:18781 --space-reserve 400MiB

# Two followers that share no peer secret. Only their leader has both.
for name in a b; do openssl rand -hex 32 >$name.secret; done
split=n1=127.0.0.1:18701,n2=127.0.0.1:18711,n3=127.0.0.1:18721
serve split/n1 18700 $split --peer-secret-file a.secret --other-peer-secret-file b.secret
# This one also has no space for a snapshot.
mkdir -p split/n2 && mount -t tmpfs -o size=32m,mode=700 tmpfs split/n2
serve split/n2 18710 $split --peer-secret-file a.secret --space-reserve 1MiB --log-segment-size 4MiB
# A new cluster forms only if all members reach each other.
serve split/n3 18720 $split --peer-secret-file a.secret
ready http://127.0.0.1:18720
end $pid
serve split/n3 18720 $split --peer-secret-file b.secret

for port in 18700 18730 18740 18780; do ready "http://127.0.0.1:$port"; done
node "$root/dist/cli/quorate.cjs" transfer-leader n1 --endpoints 127.0.0.1:18700 --timeout 30s
watch
load 18730 18740 18750
load 18780

# ---------------------------------------------------------------------------------------------------------------- the causes

say "a client pipelines watches"
for _ in {1..50}; do
  { printf 'GET /v1/watch?prefix=%s HTTP/1.1\r\nHost: localhost\r\n\r\n' a b; sleep 2; } >/dev/tcp/127.0.0.1/18760
done &
say "an application grants a lease for each key"
curl -skf --no-progress-meter --parallel --json '{"ttl":"1h"}' 'https://127.0.0.1:18770/v1/leases#[1-81000]' >/dev/null &
say "updates fill the space for retained versions"
head -c 1M /dev/zero >document
for value in @document updated; do
  curl -skf -X PUT --data-binary "$value" 'https://127.0.0.1:18770/v1/kv/documents/[1-430]' >/dev/null
  sleep 12
done &
say "a disk fills, and one member differs"
for _ in {1..110}; do head -c 3000000 /dev/zero >>small/fill; sleep 4; done 2>/dev/null &
sleep 50
check_dashboard troubled
say "the backups are lost"
mv backups/* lost
sleep 25
say "the backup directory disappears"
mv backups away
sleep 25
say "a member is killed"
end $third
sleep 90
! has_result 'count_over_time(ALERTS{alertstate="firing",job="full"}[2h])' || fail "a healthy node raised an alert"
say "a token expires"
auth() { node "$root/dist/cli/quorate.cjs" auth "$@" --endpoints 127.0.0.1:18780 --timeout 60s; }
auth init --output admin.token
auth account shop --token-file admin.token
auth token shop --ttl 3m --output shop.token --token-file admin.token
say "a disk is full, and a key cannot expire"
curl -sSf -H "Authorization: Bearer $(<admin.token)" -X PUT 'http://127.0.0.1:18780/v1/kv/login?ttl=30s' >/dev/null
head -c 450M /dev/zero >full/fill
say "a purge lacks the space to rewrite the state"
curl -sSf -H "Authorization: Bearer $(<admin.token)" --json '{"key":"secret"}' http://127.0.0.1:18780/v1/purge >/dev/null
say "disks are slow"
for pid in $first $second; do timeout 130 strace -qq -f -e trace=pwrite64 -e inject=pwrite64:delay_exit=700000 -o /dev/null -p "$pid" & done
sleep 135
say "a disk hangs"
timeout 50 strace -qq -f -e trace=pwrite64 -e inject=pwrite64:delay_exit=45000000 -o /dev/null -p $second || true
say "the majority is gone"
end $second
sleep 75

for job in full troubled; do
  has_result "ALERTS{alertname='QuorateWritesFail',alertstate='firing',job='$job'}" || fail "failing writes are hidden in the job $job"
done
diff <(raised) <(grep -o 'alert: .*' alerts.yaml | cut -d' ' -f2 | sort) || fail "not all alerts were raised (>)"
say "each alert was raised by its cause"
