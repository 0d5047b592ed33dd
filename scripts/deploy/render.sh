#!/usr/bin/env bash
# Writes the files that are derived from others: docs/kubernetes.yaml from the chart, and the chart's copy of the alert
# rules. With --check, it shows the differences instead, and fails if there are any. Needs Helm.
set -euo pipefail
cd "$(dirname "$0")/../.."

manifest() {
  cat <<'END'
# Three nodes on Kubernetes. Set the image and the secret, then: kubectl apply -f kubernetes.yaml
# A running cluster must keep its secret. For a new one, use: openssl rand -hex 32
# If it has more than three pods, set replicas to their number first. Otherwise it can lose its quorum.
# docs/operations/kubernetes.md explains how to grow, shrink and repair the cluster.
# This file is rendered from the Helm chart by scripts/deploy/render.sh.
END
  helm template quorate scripts/deploy/chart --no-hooks --set peerSecret.value=change-me-this-default-is-public |
    grep -v -e '^# Source:' -e '^$'
}

if [[ ${1:-} == --check ]]; then
  manifest | diff docs/kubernetes.yaml -
  diff scripts/deploy/chart/files/alerts.yaml scripts/observability/alerts.yaml
else
  text=$(manifest)
  echo "$text" >docs/kubernetes.yaml
  cp scripts/observability/alerts.yaml scripts/deploy/chart/files/alerts.yaml
fi
