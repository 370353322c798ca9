# The Raft leader reads it. It is a Secret because a spec may have passwords.
apiVersion: v1
kind: Secret
metadata:
  {{- include "guacamole.metadata" (list . "-wanted") | nindent 2 }}
data:
  stateful-set: {{ b64enc .Release.Name }}
  members: {{ .Values.members | toString | b64enc }}
  {{- with .Values.spec }}
  spec.yaml: {{ include "guacamole.specData" . }}
  {{- end }}
