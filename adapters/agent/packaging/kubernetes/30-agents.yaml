# An agent on every node, and the services through which pods reach the agents.
apiVersion: v1
kind: Service
metadata:
  name: tidings
  namespace: tidings
spec:
  # A registration belongs to one agent, so a pod must always talk to the agent on its own node.
  internalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: tidings
    app.kubernetes.io/component: agent
  ports:
    - { name: http, port: 8500, targetPort: http }
---
apiVersion: v1
kind: Service
metadata:
  name: tidings-dns
  namespace: tidings
spec:
  selector:
    app.kubernetes.io/name: tidings
    app.kubernetes.io/component: agent
  ports:
    - { name: dns, port: 53, targetPort: dns }
    - { name: dns-udp, port: 53, targetPort: dns-udp, protocol: UDP }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: tidings
  namespace: tidings
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: tidings
      app.kubernetes.io/component: agent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidings
        app.kubernetes.io/component: agent
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Pods use the agent on their own node, so it must also run on tainted nodes.
      tolerations:
        - operator: Exists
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
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: { fieldPath: spec.nodeName }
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
            httpGet: { path: /v1/status/ready, port: http }
            periodSeconds: 5
          # There is no CPU limit, because a throttled agent responds late and can be marked as failed.
          resources:
            requests: { cpu: 50m, memory: 64Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tidings }
            - { name: config, mountPath: /etc/tidings/config, readOnly: true }
            - { name: secrets, mountPath: /etc/tidings/secrets, readOnly: true }
      volumes:
        - name: config
          configMap: { name: tidings }
        - name: secrets
          secret: { secretName: tidings, defaultMode: 0440 }
        - name: data
          emptyDir: {}
