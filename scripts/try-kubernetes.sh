#!/usr/bin/env bash
# Tests the Helm chart and docs/kubernetes.yaml on the cluster of the current kubectl context, in three new namespaces
# that are always deleted. Writers in one namespace run throughout, and every acknowledged write must exist at the end.
#
#   scripts/try-kubernetes.sh IMAGE IMAGE_OF_0.13.0
#
# The cluster must be able to get both images, and needs a default storage class with 15 volumes of 10Gi.
# Needs kubectl, openssl and Helm 3.17 or later. STORE_MB sets the size of the additional store.
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C

(($# == 2)) || { sed -n '2,8p' "$0" >&2; exit 2; }
image=$1 old_image=$2 store_mb=${STORE_MB:-200}
chart=scripts/deploy/chart
namespace=quorate-trial-$RANDOM
clients=$namespace-clients restored=$namespace-restored
limit=600

k() { kubectl --namespace "$namespace" "$@"; }
writers() { kubectl --namespace "$clients" exec writers -- "$@"; }
# quorate POD ARGUMENTS...
quorate() { k exec "$1" -- quorate "${@:2}"; }
# release install|upgrade NAME FLAGS...
release() {
  helm --namespace "$namespace" "$1" "$2" $chart --timeout ${limit}s \
    --set-string "image.repository=${image%:*},image.tag=${image##*:}" "${@:3}" >"$work/helm" 2>&1
}
# open_release install|upgrade FLAGS...: the release that the writers use, without tokens.
open_release() { release "$1" quorate --set openAccess=true "${@:2}"; }
# rejected REASON install|upgrade NAME FLAGS...
rejected() { ! release "${@:2}" && grep -q "$1" "$work/helm" || fail "helm ${*:2} was not rejected with: $1"; }
step() { echo "[$SECONDS s] $*"; }
fail() {
  echo "FAILED: $*"
  cat "$work/helm" "$work/last"
  k get pods
  k logs --selector app --prefix --tail 30
  kubectl --namespace "$clients" logs writers --tail 20
  exit 1
} >&2
# await WHAT COMMAND...: retries a command until it succeeds.
await() {
  local start=$SECONDS
  until "${@:2}" >"$work/last" 2>&1; do
    ((SECONDS - start < limit)) || fail "waited $limit s until $1"
    sleep 2
  done
}

work=$(mktemp -d)
touch "$work/helm" "$work/last"
kubectl create namespace "$namespace"
created=("$namespace" "$clients" "$restored")
trap 'kubectl delete namespace "${created[@]}" --ignore-not-found --wait=false; rm -rf "$work"' EXIT
kubectl create namespace "$clients"

rolled_out() { k rollout status "statefulset/$1" --timeout ${limit}s >"$work/last" || fail "$1 did not become ready"; }
healthy() { await "quorate doctor succeeds in $1" quorate "$1" doctor; }
voters() { [[ $(quorate quorate-0 member list) == *"$1 voters"* ]]; }
store_healthy() { [[ $(quorate "$1" store list --json) == *'"health":"healthy"'* ]]; }
zones_match() {
  local labels reported
  labels=$(k get pods --selector "app=$1" --output 'jsonpath={.items[*].metadata.labels.topology\.kubernetes\.io/zone}')
  reported=$(quorate "$1-0" member list | awk -v pod="^$1-" '$1 ~ pod { print $2 }' | xargs)
  [[ -n $labels && $reported == "$labels" ]]
}
secret_of() { k get secret "$@" --output 'jsonpath={..data}'; }
asks_for_choice() { [[ $(k logs "$1") == *QUORATE_OPEN_ACCESS* ]]; }
no_pods() { [[ -z $(k get pods --selector "app=$1" --output name) ]]; }
restrict() { kubectl label namespace "$namespace" --overwrite "pod-security.kubernetes.io/enforce=$1" >"$work/last"; }

results() { writers cat /tmp/results >"$work/results"; }
all_write() { results && (($(tail -n "+$(($1 + 1))" "$work/results" | grep '^ok' | cut -d/ -f1,2 | sort -u | wc -l) == 6)); }
# Waits until every writer succeeds again, and prints the requests that have failed since the previous call.
checked=0
writes_continue() {
  results
  await "all writers succeed" all_write "$(wc -l <"$work/results")"
  tail -n "+$((checked + 1))" "$work/results" >"$work/new"
  checked=$(wc -l <"$work/results")
  failures=$(grep -c '^failed' "$work/new" || true)
  echo "  $failures of $(wc -l <"$work/new") requests failed"
  grep -m 5 '^failed' "$work/new" | cut -c1-240 | sed 's/^/    /' || true
}
# nothing_lost POD
nothing_lost() {
  results
  sed -n 's/^ok //p' "$work/results" | sort >"$work/acknowledged"
  { quorate "$1" get --prefix main/ --keys-only && quorate "$1" get --prefix orders/ --keys-only --store orders; } | sort >"$work/keys"
  comm -23 "$work/acknowledged" "$work/keys" >"$work/last"
  [[ ! -s $work/last ]] || fail "these acknowledged writes are lost"
  (($(quorate "$1" get --prefix large/ --keys-only --store orders | wc -l) == store_mb)) || fail "large values are lost"
  echo "  all $(wc -l <"$work/acknowledged") acknowledged writes exist"
}

# manual SECTION NUMBER: runs a code block of docs/operations/kubernetes.md in the work directory.
manual() {
  awk -v section="## $1" -v number="$2" '/^## / { inside = $0 == section } /^```$/ { printing = 0 } printing
    inside && /^```sh/ && ++count == number { printing = 1 }' docs/operations/kubernetes.md >"$work/block"
  [[ -s $work/block ]] || fail "the manual has no block $2 in the section $1"
  (
    kubectl() { command kubectl --namespace "$namespace" "$@"; }
    export -f kubectl && export namespace && cd "$work" && bash -e block
  ) || fail "block $2 in the section $1 of the manual"
}
certificate() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 90 -subj /CN=trial -keyout "$work/tls.key" -out "$work/tls.crt" \
    -addext "subjectAltName=DNS:*.$1-nodes.$namespace.svc" 2>"$work/last"
  k create secret generic "$1-tls" --from-file "$work/tls.key" --from-file "$work/tls.crt" --from-file "ca.crt=$work/tls.crt"
}

# Argo CD renders the chart without access to the cluster, and runs pre-upgrade hooks before every sync.
sync_like_argo() {
  step "applying the chart in the order of Argo CD, with a service account and another container"
  restrict restricted
  cat >"$work/argo.yaml" <<END
image: { repository: "${image%:*}", tag: "${image##*:}" }
replicas: 1
initialMembers: 1
peerSecret: { existingSecret: argo-secrets }
accounts: { enabled: true, existingSecret: argo-secrets }
tls: { existingSecret: argo-quorate-tls }
serviceAccount: { create: true, annotations: { example.com/role: backups } }
podLabels: { team: storage }
extraContainers:
  - name: idle
    image: $image
    command: [node, --eval, "setInterval(() => {}, 1e6); process.on('SIGTERM', () => process.exit())"]
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
END
  render() { helm --namespace "$namespace" template argo $chart --values "$work/argo.yaml" "$@"; }
  run_hook() {
    render --show-only templates/shrink-check.yaml | k create --filename -
    k wait --for condition=Complete job/argo-quorate-shrink-check --timeout ${limit}s || fail "the hook"
    k delete job argo-quorate-shrink-check
  }
  run_hook
  certificate argo-quorate
  k create secret generic argo-secrets --from-literal={peer-secret,admin-token}="$(openssl rand -hex 32)"
  render --no-hooks | k apply --filename -
  rolled_out argo-quorate
  run_hook
  render --no-hooks | k diff --filename - || fail "a second sync would change the resources"
  render --no-hooks | k delete --filename -
}

install_secured() {
  step "installing the chart with TLS, accounts, backups and a network policy, at the restricted level"
  certificate secure-quorate
  k create secret generic backup-key --from-literal "backup-key=$(openssl rand -hex 32)"
  k create --filename - <<<'{ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "backups" },
    "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "10Gi" } } } }'
  cat >"$work/secure.yaml" <<'END'
tls: { existingSecret: secure-quorate-tls, clientCertificates: true }
accounts: { enabled: true }
backup: { existingClaim: backups, keySecret: backup-key }
networkPolicy: { enabled: true }
settings: { history-revisions: 2000000, leader-zones: 'trial-a, trial-b' }
zones: { enabled: true }
# The backup volume can be mounted on only one machine.
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: secure-quorate } } }
END
  release install secure --values "$work/secure.yaml" || fail "the installation"
  rolled_out secure-quorate
  quorate secure-quorate-0 put greeting hello
  healthy secure-quorate-1
  ! k exec secure-quorate-0 -- env QUORATE_TOKEN_FILE= quorate get greeting 2>"$work/last" || fail "a read needed no token"
  await "a backup is intact" quorate secure-quorate-2 backup verify /backups --key-file /backup-key/backup-key

  step "giving the pods the label of a zone, which Kubernetes sets itself only from 1.35"
  echo 'podLabels: { topology.kubernetes.io/zone: trial-a }' >>"$work/secure.yaml"
  release upgrade secure --values "$work/secure.yaml" || fail "the upgrade"
  rolled_out secure-quorate
  await "every member reports the zone of its pod" zones_match secure-quorate

  step "upgrading the release, which must keep its secrets and its initial members"
  local before
  before=$(secret_of secure-quorate{,-admin})
  release upgrade secure --values "$work/secure.yaml" || fail "the upgrade"
  [[ $(secret_of secure-quorate{,-admin}) == "$before" ]] || fail "the secrets changed"
  rejected 'initialMembers cannot change' upgrade secure --reuse-values --set replicas=5,initialMembers=5
  k create secret generic other --from-literal "peer-secret=$(openssl rand -hex 32)"
  for change in "value=$(openssl rand -hex 32)" existingSecret=other existingSecret=missing; do
    rejected 'peer secret is missing or would change' upgrade secure --reuse-values --set "peerSecret.$change"
  done
  helm --namespace "$namespace" uninstall secure
  await "the pods are gone" no_pods secure-quorate
}

start_old_release() {
  step "applying the manifest of 0.13.0, and writing $store_mb MB to a store"
  restrict baseline
  sed -e "s|image: .*|image: $old_image|" -e "s|peer-secret: .*|peer-secret: '$(openssl rand -hex 32)'|" \
    scripts/release/try-kubernetes/kubernetes-0.13.0.yaml | k apply --filename -
  rolled_out quorate
  await "a store is created" quorate quorate-0 store create orders
  await "the store is healthy" store_healthy quorate-0
  kubectl --namespace "$clients" run writers --image "$image" --restart Never --env "SERVICE=quorate.$namespace" \
    --env "STORE_MB=$store_mb" --env CLIENT=/opt/quorate/dist/bundle/client.js \
    --command -- node --input-type=module --eval "$(cat scripts/release/try-kubernetes/writers.mjs)"
  await "the writers have started" results
  writes_continue
}

# apply_manifest IMAGE SED_ARGUMENTS...
apply_manifest() {
  sed -e "s|image: .*|image: $1|" -e '/QUORATE_OPEN_ACCESS/s/# //' "${@:2}" docs/kubernetes.yaml | k apply --filename -
  rolled_out quorate
  writes_continue
}

upgrade() {
  step "applying docs/kubernetes.yaml over it without a choice of access, which must stop the rollout"
  restrict restricted
  sed "s|image: .*|image: $image|" docs/kubernetes.yaml | k apply --filename -
  await "the first new pod asks for a choice" asks_for_choice quorate-2
  ! k rollout status statefulset/quorate --timeout 20s >"$work/last" 2>&1 || fail "the rollout did not stop"
  writes_continue

  step "applying it with open access"
  apply_manifest "$image"

  step "rolling back to 0.13.0 without Helm"
  apply_manifest "$old_image"

  step "handing the cluster over to Helm, with the new image"
  local before flags=(--take-ownership)
  before=$(secret_of quorate)
  [[ $(helm version --short) == v3.* ]] || flags+=(--server-side=false)
  rejected 'Choose who may use' install quorate "${flags[@]}"
  open_release install "${flags[@]}" || fail "the installation"
  [[ $(secret_of quorate) == "$before" ]] || fail "the peer secret changed"
  rolled_out quorate
  writes_continue

  step "rolling back to 0.13.0 with Helm"
  open_release upgrade --set-string "image.repository=${old_image%:*},image.tag=${old_image##*:}" ||
    fail "the rollback"
  rolled_out quorate
  writes_continue

  step "upgrading again, and finishing the upgrade"
  open_release upgrade || fail "the upgrade"
  rolled_out quorate
  await "the upgrade is finished" quorate quorate-0 upgrade finish
  healthy quorate-0
  await "the client in another namespace finds the pods" writers grep "quorate-nodes.$namespace.svc" /tmp/endpoints
  writes_continue
}

restart() {
  step "restarting all pods in turn, which must not fail any request"
  k rollout restart statefulset/quorate
  rolled_out quorate
  writes_continue
  ((failures == 0)) || fail "requests failed during a rolling restart"
}

resize() {
  step "growing to five nodes"
  open_release upgrade --set replicas=5 || fail "the upgrade"
  rolled_out quorate
  await "five nodes vote" voters 5
  writes_continue

  step "shrinking to three nodes, which must be rejected until the members are removed"
  ! open_release upgrade --set replicas=3 || fail "the pods of members were deleted"
  k logs job/quorate-shrink-check | grep 'member remove quorate-3 quorate-4' || fail "the upgrade failed for another reason"
  await "the members are removed" quorate quorate-0 member remove quorate-3 quorate-4
  open_release upgrade --set replicas=3 || fail "the upgrade"
  k wait --for delete pod/quorate-3 pod/quorate-4 --timeout ${limit}s
  k delete pvc data-quorate-3 data-quorate-4 || fail "the volumes were not retained"
  voters 3 || fail "three nodes do not vote"
  writes_continue
}

replace_volumes() {
  for pod in quorate-1 quorate-0; do
    step "replacing the volume of $pod"
    k delete pvc "data-$pod" --wait=false
    k delete pod $pod
    await "$pod is ready" k wait --for condition=Ready pod/$pod --timeout 60s
    store_healthy quorate-2 || fail "$pod was ready before its store"
  done
  writes_continue
  nothing_lost quorate-0
}

delete_pods() {
  step "deleting all pods"
  k delete pods --selector app=quorate
  await "the pods are ready" k wait --for condition=Ready pod/quorate-{0,1,2} --timeout 60s
  writes_continue
  writers touch /tmp/stop
  await "the writers have stopped" writers test -e /tmp/stopped
  healthy quorate-1
  nothing_lost quorate-1
}

restore() {
  step "restoring backups into a new release in another namespace"
  quorate quorate-0 backup - --store main >"$work/main.backup"
  quorate quorate-0 backup - --store orders >"$work/orders.backup"
  helm --namespace "$namespace" uninstall quorate
  await "the pods are gone" no_pods quorate
  namespace=$restored
  kubectl create namespace "$namespace"
  restrict restricted
  sed "s|image: .*|image: $image|" scripts/deploy/restore-pod.yaml >"$work/restore-pod.yaml"
  await "the namespace has its service account" k get serviceaccount default
  manual "Restore a backup" 1
  open_release install || fail "the installation"
  rolled_out quorate
  await "three nodes vote" voters 3
  manual "Restore a backup" 2
  healthy quorate-2
  nothing_lost quorate-2
}

sync_like_argo
install_secured
start_old_release
upgrade
restart
resize
replace_volumes
delete_pods
restore
step passed
