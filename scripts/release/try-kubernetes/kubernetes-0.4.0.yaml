# Three nodes on Kubernetes. Set the image and the secret, then: kubectl apply -f kubernetes.yaml
# docs/containers.md explains how to grow, shrink and repair the cluster.
apiVersion: v1
kind: Secret
metadata:
  name: quorate
stringData:
  # openssl rand -hex 32
  peer-secret: ''
---
# For clients: http://quorate:7700
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector:
    app: quorate
  ports:
    - name: http
      port: 7700
    # The first three stores (quorate store create). Add a port for each further store.
    - name: store-1
      port: 7800
    - name: store-2
      port: 7900
    - name: store-3
      port: 8000
---
# Gives each pod a DNS name. The nodes must resolve each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: quorate
  ports:
    - name: peers
      port: 7701
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: quorate
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  replicas: 3
  serviceName: quorate-nodes
  # A new cluster forms only when all initial members are up.
  podManagementPolicy: Parallel
  # A removed node gets an empty volume when it is added again, and joins as a new member.
  persistentVolumeClaimRetentionPolicy:
    whenScaled: Delete
    whenDeleted: Retain
  selector:
    matchLabels:
      app: quorate
  template:
    metadata:
      labels:
        app: quorate
    spec:
      terminationGracePeriodSeconds: 15
      # Otherwise Kubernetes would set variables such as QUORATE_PORT, which look like settings.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: quorate
      containers:
        - name: quorate
          image: quorate:0.2.0
          env:
            - name: QUORATE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The initial members. Do not change this list when the cluster grows or shrinks.
            - name: QUORATE_INITIAL_CLUSTER
              value: quorate-0=quorate-0.quorate-nodes:7701,quorate-1=quorate-1.quorate-nodes:7701,quorate-2=quorate-2.quorate-nodes:7701
            # The addresses through which new nodes join.
            - name: QUORATE_JOIN
              value: quorate-0.quorate-nodes:7701,quorate-1.quorate-nodes:7701,quorate-2.quorate-nodes:7701
            - name: QUORATE_PEER_ADVERTISE
              value: $(QUORATE_NAME).quorate-nodes:7701
            - name: QUORATE_ADVERTISE
              value: http://$(QUORATE_NAME).quorate-nodes:7700
            # A node that loses its volume rejoins as a new member.
            - name: QUORATE_WHEN_LOST
              value: rejoin
            - name: QUORATE_PEER_SECRET
              valueFrom:
                secretKeyRef:
                  name: quorate
                  key: peer-secret
          ports:
            - containerPort: 7700
            - containerPort: 7701
          # A joining node opens its HTTP port only after it has found the cluster.
          startupProbe:
            httpGet:
              path: /livez
              port: 7700
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: 7700
          readinessProbe:
            httpGet:
              path: /readyz
              port: 7700
            periodSeconds: 5
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
