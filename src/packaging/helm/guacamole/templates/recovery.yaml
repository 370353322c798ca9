{{- range $pod := .Values.recover }}
{{- if not (regexMatch (printf "^%s-[0-9]+$" $.Release.Name) $pod) }}
{{- fail (printf "recover: %s is no pod of this release. Name one whose volume is left, such as %s-0." $pod $.Release.Name) }}
{{- end }}
---
# It has a member's volume and variables, and runs nothing. Its labels keep it out of the Services.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $pod }}-recover
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: guacamole-recover
    app.kubernetes.io/instance: {{ $.Release.Name | quote }}
spec:
  # As the first process, sleep ignores SIGTERM.
  terminationGracePeriodSeconds: 1
  {{- include "guacamole.podSettings" $ | nindent 2 }}
  containers:
    - name: recover
      {{- include "guacamole.container" (list $ "sidecar") | nindent 6 }}
      command: [sleep, infinity]
      resources: {{ toJson $.Values.member.resources }}
      env:
        - { name: GUACAMOLE_NAME, value: {{ $pod }} }
        {{- include "guacamole.memberEnv" $ | nindent 8 }}
      volumeMounts:
        - { name: data, mountPath: /var/lib/postgresql/guacamole }
        {{- if ($.Values.storage.wal).size }}
        - { name: wal, mountPath: /var/lib/postgresql/wal }
        {{- end }}
        - { name: tmp, mountPath: /tmp }
        {{- range $.Values.member.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - { name: data, persistentVolumeClaim: { claimName: data-{{ $pod }} } }
    {{- if ($.Values.storage.wal).size }}
    - { name: wal, persistentVolumeClaim: { claimName: wal-{{ $pod }} } }
    {{- end }}
    - { name: tmp, emptyDir: {} }
    {{- range $.Values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
