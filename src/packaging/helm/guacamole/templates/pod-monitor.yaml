{{- if .Values.monitoring.enabled }}
{{- $secret := .Values.monitoring.existingSecret | default (printf "%s-metrics" .Release.Name) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "guacamole.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: api
      scheme: https
      authorization:
        credentials: { name: {{ quote $secret }}, key: token }
      tlsConfig:
        ca:
          secret: { name: {{ quote $secret }}, key: ca.crt }
      relabelings:
        # One alert rule finds the job by this word.
        - targetLabel: job
          replacement: guacamole/{{ .Release.Namespace }}/{{ .Release.Name }}
        # The certificate has the pod's name, and not its address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: __address__
          replacement: ${1}.{{ include "guacamole.domain" . }}:8008
{{- end }}
