{{- define "guacamole.name" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,35}[a-z0-9])?$" .Release.Name) -}}
{{- fail "The release's name is that of the cluster and its Services: up to 37 small letters, digits and dashes, a letter first." -}}
{{- end -}}
{{- .Release.Name -}}
{{- end }}

{{/* Labels that never change. */}}
{{- define "guacamole.selector" -}}
app.kubernetes.io/name: guacamole
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "guacamole.metadata" -}}
{{- $root := index . 0 -}}
name: {{ printf "%s%s" (include "guacamole.name" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "guacamole.selector" $root | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end }}

{{/* Each pod has its name below this one. */}}
{{- define "guacamole.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "guacamole.certificateNames" -}}
{{- $names := list -}}
{{- range list "primary" "standbys" "pooler" -}}
{{- $short := printf "%s-%s" $.Release.Name . -}}
{{- $long := printf "%s.%s" $short $.Release.Namespace -}}
{{- $names = concat $names (list $short $long (printf "%s.svc" $long) (printf "%s.svc.%s" $long $.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $names .Values.certificateNames | join "," -}}
{{- end }}

{{- define "guacamole.container" -}}
{{- $root := index . 0 -}}
image: {{ printf "%s:%s-%s" $root.Values.image.repository ($root.Values.image.tag | default $root.Chart.AppVersion) (index . 1) | quote }}
imagePullPolicy: {{ $root.Values.image.pullPolicy }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "guacamole.sharedMounts" -}}
- { name: data, mountPath: /var/lib/postgresql/guacamole }
{{- if (.Values.storage.wal).size }}
- { name: wal, mountPath: /var/lib/postgresql/wal }
{{- end }}
- { name: sockets, mountPath: /run/postgresql }
- { name: supervisor, mountPath: /run/guacamole }
- { name: tmp, mountPath: /tmp }
{{- end }}

{{/* The value spec, for a Secret. */}}
{{- define "guacamole.specData" -}}
{{- ternary (toString .) (toJson .) (kindIs "string" .) | b64enc -}}
{{- end }}
