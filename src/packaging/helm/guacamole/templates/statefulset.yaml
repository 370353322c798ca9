{{- $name := include "guacamole.name" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ if .Values.recover }}0{{ else }}{{ .Values.members }}{{ end }}
  # The first start needs three pods, and after an outage none is ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "guacamole.selector" . | nindent 6 }}
  # Nothing in here depends on the number of members or on the spec, so those change without a restart.
  template:
    metadata:
      labels:
        {{- include "guacamole.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name | quote }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "guacamole.podSettings" . | nindent 6 }}
      {{- $own := dict "matchLabels" (include "guacamole.selector" . | fromYaml) }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $own }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spreading.nodes "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $apart }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, podAffinityTerm: {{ toJson $apart }} }
          {{- end }}
      {{- if ne .Values.spreading.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq .Values.spreading.zones "required") }}
          labelSelector: {{ toJson $own }}
      {{- end }}
      initContainers:
        # A native sidecar: it ends after PostgreSQL.
        - name: member
          restartPolicy: Always
          {{- include "guacamole.container" (list . "sidecar") | nindent 10 }}
          resources: {{ toJson .Values.member.resources }}
          ports:
            - { name: health, containerPort: 8007 }
            - { name: api, containerPort: 8008 }
            - { name: peer, containerPort: 8009 }
          env:
            - name: GUACAMOLE_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- include "guacamole.memberEnv" . | nindent 12 }}
          livenessProbe:
            httpGet: { path: /liveness, port: 8007 }
            initialDelaySeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A member that hangs takes no SIGTERM, and would get the pod's whole grace period.
            terminationGracePeriodSeconds: 10
          # The next pod may end only when this one receives WAL. Replay does not count, since it may be delayed.
          readinessProbe:
            httpGet: { path: "/readiness?replication_state=streaming&mode=write&lag=16MB", port: 8007 }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 5
          volumeMounts:
            {{- include "guacamole.sharedMounts" . | nindent 12 }}
            - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
            {{- if .Values.specSecret }}
            - { name: spec-secrets, mountPath: /etc/guacamole/secrets, readOnly: true }
            {{- end }}
            {{- range .Values.member.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      containers:
        - name: postgres
          {{- include "guacamole.container" (list . "postgres") | nindent 10 }}
          args:
            - --container
            - --socket=/run/guacamole/supervisor.sock
            - --data-dir=/var/lib/postgresql/guacamole/data
            # For a SIGTERM that no preStop has come before.
            - --stop-seconds={{ sub .Values.terminationGracePeriodSeconds 10 }}
          resources: {{ toJson .Values.postgres.resources }}
          ports:
            - { name: postgres, containerPort: 5432 }
          env:
            - { name: GUACAMOLE_SOCKET, value: /var/lib/postgresql/guacamole/member/api.sock }
            {{- range .Values.postgres.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          lifecycle:
            preStop:
              exec:
                command:
                  - guacamole
                  - shutdown
                  - --yes
                  - --await-removal
                  - --supervisor-socket=/run/guacamole/supervisor.sock
                  - --seconds={{ sub .Values.terminationGracePeriodSeconds 5 }}
          volumeMounts:
            {{- include "guacamole.sharedMounts" . | nindent 12 }}
            - { name: shm, mountPath: /dev/shm }
            {{- range .Values.postgres.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: sockets, emptyDir: {} }
        - { name: supervisor, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - { name: shm, emptyDir: { medium: Memory, sizeLimit: {{ quote .Values.postgres.sharedMemory }} } }
        # Only the member gets it.
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 86400 }
              - configMap: { name: kube-root-ca.crt, items: [{ key: ca.crt, path: ca.crt }] }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
        {{- with .Values.specSecret }}
        # Optional, so that a pod of a running cluster starts without it. The mode is 0440.
        - { name: spec-secrets, secret: { secretName: {{ quote . }}, optional: true, defaultMode: 288 } }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote .Values.storage.size }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- if (.Values.storage.wal).size }}
    - metadata: { name: wal }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote .Values.storage.wal.size }} } }
        {{- with .Values.storage.wal.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
