{{- $isTuned := regexMatch `(?m)^[^#\n]*\btune"?: *["']?(web|oltp|analytics|mixed)\b` (toYaml .Values.spec) }}
{{- if and $isTuned (not ((.Values.postgres.resources).limits).memory) }}
{{- fail "spec.initialize.tune would size PostgreSQL for the whole node, because the container has no memory limit. Set postgres.resources.limits.memory." }}
{{- end }}
# The Raft leader reads it. It is a Secret because a spec may have passwords.
apiVersion: v1
kind: Secret
metadata:
  {{- include "guacamole.metadata" (list . "-wanted") | nindent 2 }}
data:
  stateful-set: {{ b64enc .Release.Name }}
  members: {{ .Values.members | toString | b64enc }}
  {{- if .Values.followSpecSecret }}
  followed-secret: {{ .Values.specSecret | default "" | b64enc }}
  {{- end }}
  {{- with .Values.spec }}
  spec.yaml: {{ include "guacamole.specData" . }}
  {{- end }}
