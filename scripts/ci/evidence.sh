#!/usr/bin/env bash
# Runs the checks that are too long for every commit, or that use the newest releases of other projects. Installs what
# they need, prints the time of each, and fails if any of them fails.
#
#   scripts/ci/evidence.sh [PART...]
#
# SEED selects the random cases. By default, they change every day.
set -euo pipefail
cd "$(dirname "$0")/../.."

parts='etcd browser frameworks runners models simulation aging'
debian_programs='chromium=chromium spin=spin gcc=build-essential'
source scripts/ci/groups.sh

seed=${SEED:-$(date -u +%y%m%d)}
[[ $seed =~ ^[1-9][0-9]{0,5}$ ]] || { echo "SEED must be a number from 1 to 999999, not $seed." >&2 && exit 2; }
unset SEED
echo "To repeat these cases, set SEED=$seed."

compare_etcd() { npm run --silent compare-etcd -- --seed "$seed" --operations 2000 "$@"; }
simulate() { npm run --silent simulate -- --from "${seed}000" "$@"; }

newest_runners() {
  local runner
  for runner in jest vitest; do
    npm install --prefix "$work/$runner" --ignore-scripts --loglevel=error "$runner@latest" || return
    ln -s "$runner/node_modules/.bin/$runner" "$work/$runner-latest"
    echo "$runner: $("$work/$runner-latest" --version)"
  done
  PATH=$PATH:$work QUORATE_TEST_RUNNERS='jest-latest vitest-latest' \
    npx vitest run test/system/cluster/test-runners.test.ts
}

node scripts/build/prepare.mjs

# This test needs one core for long, and does not depend on real time.
if is_wanted aging; then
  SEED=$seed QUORATE_FULL=1 group 'ten million operations on one store' nice npx vitest run test/storage/aging
fi >"$work/background.log" 2>&1 &

if is_wanted etcd; then
  group 'comparison with etcd' compare_etcd
  group 'comparison with etcd, over gRPC' compare_etcd --wire
  group 'comparison with etcd, through the gateway' compare_etcd --gateway
fi
is_wanted browser && group 'web UI in Chromium' npx tsx scripts/release/try-ui.ts
is_wanted frameworks && group 'frameworks guide' npx tsx scripts/release/try-frameworks.ts
is_wanted runners && group 'test kit in the newest Jest and vitest' newest_runners
is_wanted models && group 'model checking' npx tsx scripts/simulation/check-models.ts
if is_wanted simulation; then
  group 'simulation' simulate --seeds 300
  group 'simulation of membership changes' simulate --changes --seeds 50
  group 'simulation of etcd clients' simulate --etcd --seeds 100
  group 'simulation of bursts' simulate --bursts --seeds 30
  group 'simulation of slow disks and links' simulate --slow --seeds 20
fi
finish_background

echo "Finished after $SECONDS s."
failed=0
while read -r status elapsed user system name; do
  ((status == 0)) || { name="FAILED: $name" && failed=$((failed + 1)); }
  printf '%7d s  %5d s of CPU time  %s\n' "$elapsed" $((user + system)) "$name"
done <"$work/groups"
echo "$(($(wc -l <"$work/groups") - failed)) passed, $failed failed"
((failed == 0))
