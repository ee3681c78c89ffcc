# The Helm chart with its default values, for use without Helm. It needs a Secret named kindred and your
# own image; see docs/containers.md. tests/deploy/manifest.py generates this file.
# Checksum: 55640e900dda45553b09334bf2397644da2a4df0e6573fff3a8ce345988e7e00
---
# Source: kindred/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kindred
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kindred
      app.kubernetes.io/instance: "kindred"
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kindred
              app.kubernetes.io/instance: "kindred"
    - ports:
        - port: 6379
        - port: 9701

---
# Source: kindred/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kindred
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  # In a cluster of any size, two nodes may hold two of a partition's three replicas.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kindred
      app.kubernetes.io/instance: "kindred"

---
# Source: kindred/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kindred
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
data:
  kindred.conf: |
    bootstrap-expect 3
    dir /var/lib/kindred/data
    peer-port 16379
    admin-port 9701
    log-format json
    port 6379
    backup-dir /var/backups/kindred
    backup-interval 86400
    backup-keep 7

---
# Source: kindred/templates/service-headless.yaml
apiVersion: v1
kind: Service
metadata:
  name: kindred-headless
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  clusterIP: None
  # The nodes find each other through this name, and none is ready until they have.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
  ports:
    - name: client
      port: 6379
    - name: peer
      port: 16379
    - name: admin
      port: 9701

---
# Source: kindred/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: kindred
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
  ports:
    - name: client
      port: 6379
      targetPort: client

---
# Source: kindred/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kindred
  labels:
    app.kubernetes.io/name: kindred
    app.kubernetes.io/instance: "kindred"
    app.kubernetes.io/version: "1.0.0"
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 3
  serviceName: kindred-headless
  # A node is not ready without the others, so the pods cannot start one at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: kindred
      app.kubernetes.io/instance: "kindred"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kindred
        app.kubernetes.io/instance: "kindred"
        app.kubernetes.io/version: "1.0.0"
        app.kubernetes.io/managed-by: Helm
      annotations:
        checksum/config: 3fd81179572509997020cb5a40bc1017baa0615af1e1aa76a094da28bb568b6f
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 183
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kindred
                  app.kubernetes.io/instance: "kindred"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kindred
              app.kubernetes.io/instance: "kindred"
      containers:
        - name: kindred
          image: "registry.invalid/kindred:1.0.0"
          imagePullPolicy: IfNotPresent
          args:
            # A pod without the label has an empty POD_ZONE, which is not a valid zone.
            - sh
            - -c
            - exec kindred-entrypoint ${POD_ZONE:+--zone "$POD_ZONE"} "$@"
            - sh
            - --node-name
            - $(POD_NAME)
            - --bind
            - $(POD_IP)
            - 127.0.0.1
            - --seed
            - kindred-headless.$(POD_NAMESPACE).svc.cluster.local:16379
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: POD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: KINDRED_REQUIREPASS_FILE
              value: /run/kindred/secrets/password
            - name: KINDRED_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: kindred
                  key: cluster-secret
            # This key exists only while the cluster secret is being rotated, so it cannot be a file.
            - name: KINDRED_CLUSTER_SECRET_ALTERNATE
              valueFrom:
                secretKeyRef:
                  name: kindred
                  key: cluster-secret-alternate
                  optional: true
          ports:
            - name: client
              containerPort: 6379
            - name: peer
              containerPort: 16379
            - name: admin
              containerPort: 9701
          startupProbe:
            httpGet:
              path: /healthz
              port: admin
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command: [kindred-drain, "60", "3"]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              cpu: 2
              memory: 2Gi
            requests:
              cpu: 1
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /var/lib/kindred
            - name: config
              mountPath: /etc/kindred
              readOnly: true
            - name: secrets
              mountPath: /run/kindred/secrets
              readOnly: true
            - name: backups
              mountPath: /var/backups/kindred
      volumes:
        - name: config
          configMap:
            name: kindred
        - name: secrets
          secret:
            secretName: kindred
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
    - metadata:
        name: backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 40Gi
