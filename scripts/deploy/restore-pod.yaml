# The first volume of a new release, and an idle pod in which to restore a backup into it. docs/operations/kubernetes.md has the
# procedure. Set the image. The claim needs the name, size and class that the release would give it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-quorate-0
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: restore
spec:
  # To restore from a bucket with a role, name an existing service account that has it.
  serviceAccountName: default
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: restore
      image: quorate:0.15.0
      command: [sleep, infinity]
      env:
        - name: QUORATE_BACKUP_KEY_FILE
          value: /backup-key/backup-key
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /data
        - name: backup-key
          mountPath: /backup-key
          readOnly: true
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-quorate-0
    # Only an encrypted backup needs this Secret.
    - name: backup-key
      secret:
        secretName: quorate-backup-key
        optional: true
