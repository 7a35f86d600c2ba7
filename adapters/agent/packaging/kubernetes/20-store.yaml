# Three replicas of the KV store. They are also the seeds that every agent joins.
apiVersion: v1
kind: Service
metadata:
  name: tidings-store
  namespace: tidings
spec:
  clusterIP: None
  # No replica is ready without a leader, so replicas and new agents must be able to find pods that are not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tidings
    app.kubernetes.io/component: store
  ports:
    - { name: gossip, port: 7946 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidings-store
  namespace: tidings
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tidings
      app.kubernetes.io/component: store
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidings-store
  namespace: tidings
spec:
  serviceName: tidings-store
  replicas: 3
  # A replica needs a second one to become ready, so starting them in order would deadlock.
  podManagementPolicy: Parallel
  # A rolling update can stop a second replica while one is down. docs/kubernetes.md shows how to restart them safely.
  updateStrategy:
    type: OnDelete
    # Clears the default in a StatefulSet that was created with rolling updates.
    rollingUpdate: null
  selector:
    matchLabels:
      app.kubernetes.io/name: tidings
      app.kubernetes.io/component: store
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidings
        app.kubernetes.io/component: store
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: tidings
          image: tidings:0.7.0
          args:
            - agent
            - -node=$(NODE_NAME)
            - -advertise=$(POD_IP)
            - -data-dir=/var/lib/tidings
            - -config-file=/etc/tidings/config/tidings.hcl
            - -config-dir=/etc/tidings/secrets
            - -config-file=/etc/tidings/store/store.hcl
            - -store=3
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
          ports:
            - { name: gossip, containerPort: 7946 }
            - { name: gossip-udp, containerPort: 7946, protocol: UDP }
            - { name: http, containerPort: 8500 }
            - { name: dns, containerPort: 8600 }
            - { name: dns-udp, containerPort: 8600, protocol: UDP }
          readinessProbe:
            httpGet: { path: /v1/status/replica, port: http }
            periodSeconds: 5
          # There is no CPU limit, because a throttled agent responds late and can be marked as failed.
          resources:
            requests: { cpu: 50m, memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tidings }
            - { name: config, mountPath: /etc/tidings/config, readOnly: true }
            - { name: secrets, mountPath: /etc/tidings/secrets, readOnly: true }
            - { name: store-key, mountPath: /etc/tidings/store, readOnly: true }
      volumes:
        - name: config
          configMap: { name: tidings }
        - name: secrets
          secret: { secretName: tidings, defaultMode: 0440 }
        - name: store-key
          secret: { secretName: tidings-store, defaultMode: 0440 }
      # Two replicas on one node would fail together. Remove this to try the manifests with fewer than three nodes.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: tidings
                  app.kubernetes.io/component: store
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 2Gi }
