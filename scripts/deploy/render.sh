#!/usr/bin/env bash
# Writes the files that are derived from others: docs/kubernetes.yaml from the chart, and the chart's copy of the alert
# rules. With --check, it shows the differences instead, and fails if there are any. Needs Helm.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The manifest contains no Secret. Its user creates them, and this volume offers them to the commented-out variables.
values() {
  cat <<'END'
peerSecret: { existingSecret: quorate }
openAccess: true
extraVolumeMounts: [{ name: secrets, mountPath: /secrets }]
extraVolumes:
  - name: secrets
    projected:
      sources:
        - secret: { name: quorate-admin, optional: true, items: [{ key: admin-token, path: admin-token }] }
        - secret: { name: quorate, optional: true, items: [{ key: peer-secret, path: other-peer-secret }] }
END
}

# Replaces the variable of openAccess, which is set only because the chart does not render without a choice.
choices() {
  cat <<'END'
            # CHOOSE who may use the cluster. Either require a token from every client, with these two lines:
            # - { name: QUORATE_ADMIN_TOKEN_FILE, value: /secrets/admin-token }
            # - { name: QUORATE_TOKEN_FILE, value: /secrets/admin-token }
            # Or give full access to anyone who can reach the pods, with this line:
            # - { name: QUORATE_OPEN_ACCESS, value: "yes" }
            #
            # Only while you change the peer secret:
            # - { name: QUORATE_OTHER_PEER_SECRET_FILE, value: /secrets/other-peer-secret }
END
}

manifest() {
  cat <<'END'
# Three nodes on Kubernetes. For a new cluster, create the secrets. The second one is needed only for accounts:
#   kubectl create secret generic quorate --from-literal "peer-secret=$(openssl rand -hex 32)"
#   kubectl create secret generic quorate-admin --from-literal "admin-token=$(openssl rand -hex 32)"
# Set the image, and uncomment one choice below the word CHOOSE. Then: kubectl apply -f kubernetes.yaml
# If a new cluster has failed to start, apply the corrected file, and run: kubectl delete pods --selector app=quorate
#
# A running cluster must keep its Secret. If it has more than three pods, set replicas to their number first. Otherwise
# it can lose its quorum. docs/operations/kubernetes.md explains how to upgrade, grow, shrink and repair the cluster.
# This file is rendered from the Helm chart by scripts/deploy/render.sh.
END
  values | helm template quorate scripts/deploy/chart --no-hooks --values - | grep -v -e '^# Source:' -e '^$' |
    CHOICES=$(choices) awk '/name: QUORATE_OPEN_ACCESS/ { getline; $0 = ENVIRON["CHOICES"] } 1'
}

if [[ ${1:-} == --check ]]; then
  manifest | diff docs/kubernetes.yaml -
  diff scripts/deploy/chart/files/alerts.yaml scripts/observability/alerts.yaml
else
  text=$(manifest)
  echo "$text" >docs/kubernetes.yaml
  cp scripts/observability/alerts.yaml scripts/deploy/chart/files/alerts.yaml
fi
