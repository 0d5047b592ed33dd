#!/usr/bin/env bash
# Tests installation with the latest dependencies from the npm registry. On each given Node.js version, it installs both
# tarballs into an empty project, writes and reads a key, kills the leader and reads the key again. It then installs from
# a git URL, and compiles an application with the oldest supported and the latest TypeScript.
# Run it before a release, because a dependency may have dropped a Node.js version that `engines` allows.
# Needs the npm registry and the ports 17700 to 17721.
#
#   scripts/release/try-install.sh               the oldest supported version and the latest
#   scripts/release/try-install.sh 26.0.0        only these versions
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD
(($#)) || set -- 26.0.0 26

work=$(mktemp -d)
cluster=
cleanup() {
  if [[ -n $cluster ]]; then kill -TERM "$cluster" && wait "$cluster" || true; fi
  rm -rf "$work"
}
trap cleanup EXIT
fail() { echo "FAILED: $*" >&2; exit 1; }
quiet() { "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; fail "$*"; }; }
# Creates an empty project and changes into it.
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
  [[ $($quorate get greeting --endpoints $endpoints --timeout 30s) == hello ]] || fail "a get after the leader was killed"
  [[ $(node --input-type=module --eval "import { Client } from 'quorate-client'
    const client = new Client({ endpoints: '$endpoints'.split(',') })
    console.log((await client.get('greeting')).text())
    await client.close()") == hello ]] || fail "a get with quorate-client"
  kill -TERM $cluster
  wait $cluster || fail "quorate dev exited with $?"
  cluster=
}

quiet npm run pack:all -- "$work"
archive=$(echo "$work"/quorate-[0-9]*.tgz)
client_archive=$(echo "$work"/quorate-client-*.tgz)
path=$PATH
for version; do
  project "node-$version"
  npm_install --prefix "$work/tools-$version" "node@$version"
  PATH=$work/tools-$version/node_modules/node/bin:$path
  npm_install --engine-strict "$archive" "$client_archive"
  run_cluster
  echo "the tarballs on Node.js $(node --version): installation, put, get and failover passed"
done
PATH=$path

project git
quiet git clone --quiet "$root" "$work/clone"
allow=()
if (($(npm --version | cut -d. -f1) >= 12)); then allow=(--allow-git=root); fi
npm_install ${allow[@]+"${allow[@]}"} "git+file://$work/clone" "$client_archive"
run_cluster
echo "a git URL on Node.js $(node --version): passed"

for version in 5.6 latest; do
  project "typescript-$version"
  npm_install "$archive" "typescript@$version" @types/node@26
  sed -n '/^```ts$/,/^```$/p' "$root/docs/guides/client.md" | sed '/^```/d' >client.ts
  echo "import { startNode } from 'quorate'; export const start: typeof startNode = startNode" >node.ts
  quiet node_modules/.bin/tsc --noEmit --strict --skipLibCheck false --target es2022 --module nodenext client.ts node.ts
  echo "TypeScript $(node_modules/.bin/tsc --version | cut -d' ' -f2): compiled, with all declarations checked"
done
echo "passed"
