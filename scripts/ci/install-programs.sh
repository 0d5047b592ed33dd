#!/usr/bin/env bash
# Installs the missing programs that parts of .ci/run need: with apt-get, and from conda-forge and npm into
# DIRECTORY/bin. If one cannot be installed, the others still are.
#
#   scripts/ci/install-programs.sh DIRECTORY PART...
set -uo pipefail
mkdir -p "$1/bin" && cd "$1" || exit
PATH=$PATH:/usr/sbin:$PWD/bin
parts=" ${*:2} "
status=0

# missing PROGRAM=PACKAGE...: prints the packages whose programs are not installed.
missing() { for pair; do command -v "${pair%=*}" >/dev/null || echo "${pair#*=}"; done; }

# from_conda PROGRAM PATH PACKAGE, from_npm PROGRAM PATH PACKAGE...: install into a directory of their own, and link
# the executable at PATH, which may be a pattern.
from_conda() {
  command -v "$1" >/dev/null ||
    { micromamba create -q -y -p "$PWD/$1" --override-channels -c conda-forge "$3" && ln -sf "$PWD/$1"/$2 "bin/$1"; } ||
    { echo "conda-forge did not provide $3." >&2 && status=1; }
}
from_npm() {
  [[ -e bin/$1 ]] ||
    { npm install --prefix "$PWD/$1" --ignore-scripts --no-audit --no-fund --loglevel=error "${@:3}" &&
      ln -sf "$PWD/$1"/node_modules/$2 "bin/$1"; } || status=1
}

from_conda helm bin/helm kubernetes-helm
from_conda actionlint bin/actionlint actionlint
from_conda weed bin/weed seaweedfs
from_conda etcdctl bin/etcdctl etcd
# The test kit reads the fake timers of these runners, whose internals differ between releases.
from_npm jest-29 .bin/jest jest@29.7.0
from_npm jest-30 .bin/jest jest@30.5.2
from_npm vitest-3 .bin/vitest vitest@3.2.7
from_npm vitest-5 .bin/vitest vitest@5.1.2
# These are not development dependencies, because the generators need an older TypeScript than the project's.
from_npm redocly .bin/redocly @redocly/cli@2.83.0
from_npm openapi-typescript .bin/openapi-typescript openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5.9.3
from_npm openapi-ts .bin/openapi-ts @hey-api/openapi-ts@0.99.0 typescript@5.9.3
debian=(nginx=nginx haproxy=haproxy logrotate=logrotate systemd-analyze=systemd python3=python3 zsh=zsh jq=jq openssl=openssl strace=strace)
debian+=(cc=gcc cc=libc6-dev curl=curl git=git ip=iproute2 ps=procps)

if [[ $parts == *' weekly '* ]]; then
  # Each of these two depends on the executable for this platform. Its install script would only move it.
  from_npm bun '@oven/bun-*/bin/bun' bun@1.5.0
  from_npm deno '@deno/*/deno' deno@2.9.6
  from_npm yarn-4 .bin/yarn @yarnpkg/cli-dist@4.19.0
  from_npm orval .bin/orval orval@8.48.0
  from_npm nswag .bin/nswag nswag@14.7.1
  from_conda dotnet lib/dotnet/dotnet dotnet=10
  from_conda openapi-python-client bin/openapi-python-client openapi-python-client
fi
[[ $parts == *' etcd '* ]] && from_conda etcd bin/etcd etcd
[[ $parts == *' models '* ]] && debian+=(spin=spin)
[[ $parts == *' clusters '* || $parts == *' applications '* ]] && debian+=(chromium=chromium)

packages=$(missing "${debian[@]}")
if [[ -n $packages ]]; then
  apt=(env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=120)
  ((EUID == 0)) || apt=(sudo "${apt[@]}")
  "${apt[@]}" update && xargs "${apt[@]}" install -y --no-install-recommends <<<"$packages" >/dev/null || status=1
fi
exit "$status"
