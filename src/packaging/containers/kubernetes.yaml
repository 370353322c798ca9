# Three members as a StatefulSet. Set the secret and the size of the volumes, then `kubectl apply -f kubernetes.yaml`.
# Each pod is a pair: PostgreSQL, and guacamole beside it. compose.yaml has the same settings.
apiVersion: v1
kind: Secret
metadata:
  name: orders
stringData:
  # The output of: openssl rand -hex 32
  cluster-secret: ""
---
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  clusterIP: None
  # Members find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: orders
  ports:
    - { name: postgres, port: 5432 }
    - { name: api, port: 8008 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: orders
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  serviceName: orders
  replicas: 3
  # All at once: the first start needs every member.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: orders
  template:
    metadata:
      labels:
        app: orders
    spec:
      # PostgreSQL ends cleanly, with a checkpoint.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: orders
      containers:
        - name: postgres
          image: guacamole:0.4.0-postgres
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/postgresql/guacamole }
            - { name: sockets, mountPath: /run/postgresql }
            - { name: supervisor, mountPath: /run/guacamole }
            - { name: tmp, mountPath: /tmp }
        - name: member
          image: guacamole:0.4.0-sidecar
          securityContext: *restricted
          env:
            - { name: GUACAMOLE_INIT, value: auto }
            - { name: GUACAMOLE_CLUSTER_NAME, value: orders }
            - { name: GUACAMOLE_CLUSTER_MEMBERS, value: "orders-0.orders,orders-1.orders,orders-2.orders" }
            - name: GUACAMOLE_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: { name: orders, key: cluster-secret }
            - { name: GUACAMOLE_API_HEALTH_LISTEN, value: "0.0.0.0:8007" }
            - name: GUACAMOLE_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: GUACAMOLE_API_ADVERTISE, value: "$(GUACAMOLE_NAME).orders:8008" }
            - { name: GUACAMOLE_PEER_ADVERTISE, value: "$(GUACAMOLE_NAME).orders:8009" }
            - { name: GUACAMOLE_POSTGRES_ADVERTISE, value: "$(GUACAMOLE_NAME).orders:5432" }
          livenessProbe:
            httpGet: { path: /liveness, port: 8007 }
            initialDelaySeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readiness, port: 8007 }
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /var/lib/postgresql/guacamole }
            - { name: sockets, mountPath: /run/postgresql }
            - { name: supervisor, mountPath: /run/guacamole }
            - { name: member, mountPath: /var/lib/guacamole }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: sockets, emptyDir: {} }
        - { name: supervisor, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
    - metadata: { name: member }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
