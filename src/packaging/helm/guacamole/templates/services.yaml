apiVersion: v1
kind: Service
metadata:
  {{- include "guacamole.metadata" (list . "-members") | nindent 2 }}
spec:
  clusterIP: None
  # Members find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "guacamole.selector" . | nindent 4 }}
  ports:
    - { name: postgres, port: 5432 }
    - { name: api, port: 8008 }
{{- range list "-primary" "-standbys" }}
---
# It has no selector: the Raft leader writes its EndpointSlice.
apiVersion: v1
kind: Service
metadata:
  {{- include "guacamole.metadata" (list $ .) | nindent 2 }}
  annotations: {{ toJson $.Values.service.annotations }}
spec:
  type: {{ $.Values.service.type }}
  ipFamilies: [{{ $.Values.service.ipFamily }}]
  ports:
    - { name: postgres, port: 5432 }
---
# It has no endpoints here, so an upgrade of the chart leaves them alone.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  {{- include "guacamole.metadata" (list $ .) | nindent 2 }}
    kubernetes.io/service-name: {{ $.Release.Name }}{{ . }}
    endpointslice.kubernetes.io/managed-by: guacamole
addressType: {{ $.Values.service.ipFamily }}
ports:
  - { name: postgres, port: 5432, protocol: TCP }
{{- end }}
{{- if .Values.pooler.enabled }}
---
# Every pooler leads to the primary. The pods' readiness includes them, so this needs no leader.
apiVersion: v1
kind: Service
metadata:
  {{- include "guacamole.metadata" (list . "-pooler") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  # Poolers pass a cancel on to each other, but PgBouncer loses some of those that come at the same moment.
  sessionAffinity: ClientIP
  selector:
    {{- include "guacamole.selector" . | nindent 4 }}
  ports:
    - { name: postgres, port: 5432, targetPort: 6432 }
{{- end }}
