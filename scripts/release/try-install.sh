#!/usr/bin/env bash
# Tries what users install, with the newest packages that the npm registry has today: packs the project, installs the archive in an
# empty folder on each release of Node.js that is named, puts and gets a key, kills the leader and reads it again. Then installs
# from a git URL, and compiles a program with the oldest and the newest TypeScript. Needs the npm registry and the ports 17700 to 17721.
# Run it before a release: a new version of some package may have given up a Node.js that `engines` allows.
#
#   scripts/release/try-install.sh               the oldest supported releases, 24 and 26
#   scripts/release/try-install.sh 20.19.0 24    these
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD
(($#)) || set -- 20.19.0 22.12.0 24 26

work=$(mktemp -d)
cluster=
cleanup() {
  if [[ -n $cluster ]]; then kill -TERM "$cluster" && wait "$cluster" || true; fi
  rm -rf "$work"
}
trap cleanup EXIT
fail() { echo "FAILED: $*" >&2; exit 1; }
quiet() { "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; fail "$*"; }; }
# An empty project, as the current folder.
project() { mkdir -p "$work/$1" && cd "$work/$1" && echo '{ "type": "module" }' >package.json; }
npm_install() { quiet npm install --no-audit --no-fund --loglevel=error "$@"; }

run_cluster() {
  local quorate=node_modules/.bin/quorate endpoints=http://127.0.0.1:17700,http://127.0.0.1:17710,http://127.0.0.1:17720 leader pid
  $quorate dev --base-port 17700 --no-restart >dev.log 2>&1 &
  cluster=$!
  $quorate put greeting hello --endpoints $endpoints --timeout 60s >put.log || { cat dev.log >&2; fail "a put"; }
  [[ $($quorate get greeting --endpoints $endpoints) == hello ]] || fail "a get"
  leader=$($quorate status --endpoints $endpoints --json | sed -n 's/.*"leader":{"name":"\(n[0-9]\)".*/\1/p' | head -1)
  pid=$(sed -n "s/^$leader| pid \([0-9]*\)\$/\1/p" dev.log)
  kill -KILL "$pid"
  [[ $($quorate get greeting --endpoints $endpoints --timeout 30s) == hello ]] || fail "a get after the death of the leader"
  kill -TERM $cluster
  wait $cluster || fail "quorate dev ended with $?"
  cluster=
}

quiet npm pack --pack-destination "$work"
archive=$(echo "$work"/quorate-*.tgz)
path=$PATH
for version; do
  project "node-$version"
  npm_install --prefix "$work/tools-$version" "node@$version"
  PATH=$work/tools-$version/node_modules/node/bin:$path
  npm_install --engine-strict "$archive"
  run_cluster
  echo "the archive on Node.js $(node --version): installed, put, got, survived its leader"
done
PATH=$path

project git
quiet git clone --quiet "$root" "$work/clone"
allow=()
if (($(npm --version | cut -d. -f1) >= 12)); then allow=(--allow-git=root); fi
npm_install ${allow[@]+"${allow[@]}"} "git+file://$work/clone"
run_cluster
echo "a git URL on Node.js $(node --version): the same"

for version in 5.4 latest; do
  project "typescript-$version"
  npm_install "$archive" "typescript@$version" @types/node@20
  sed -n '/^```ts$/,/^```$/p' "$root/docs/client.md" | sed '/^```/d' >client.ts
  echo "import { startNode } from 'quorate'; export const start: typeof startNode = startNode" >node.ts
  quiet node_modules/.bin/tsc --noEmit --strict --skipLibCheck false --target es2022 --module nodenext client.ts node.ts
  echo "TypeScript $(node_modules/.bin/tsc --version | cut -d' ' -f2): compiled, with all declarations checked"
done
echo "passed"
