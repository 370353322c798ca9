{{/* The parts that the members' pods share with those for a recovery. */}}

{{- define "guacamole.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* GUACAMOLE_NAME comes before these. */}}
{{- define "guacamole.memberEnv" -}}
{{- $name := include "guacamole.name" . }}
{{- $domain := include "guacamole.domain" . }}
{{- $any := ternary "[::]" "0.0.0.0" (eq .Values.service.ipFamily "IPv6") }}
- { name: GUACAMOLE_DATA_DIR, value: /var/lib/postgresql/guacamole/member }
- { name: GUACAMOLE_SOCKET, value: /var/lib/postgresql/guacamole/member/api.sock }
- { name: GUACAMOLE_INIT, value: auto }
- { name: GUACAMOLE_CLUSTER_NAME, value: {{ $name | quote }} }
# A new cluster forms only if the first three pods, and all others that run, are empty.
- name: GUACAMOLE_CLUSTER_MEMBERS
  value: "{{ range until 3 }}{{ $name }}-{{ . }}.{{ $domain }},{{ end }}{{ $domain }}"
- { name: GUACAMOLE_CLUSTER_SIZE, value: "3" }
- name: GUACAMOLE_CLUSTER_SECRET
  valueFrom:
    secretKeyRef:
      name: {{ required (printf "Set existingSecret. To make one: kubectl -n %s create secret generic %s --from-literal cluster-secret=$(openssl rand -hex 32)" .Release.Namespace $name) .Values.existingSecret | quote }}
      key: cluster-secret
- { name: GUACAMOLE_API_HEALTH_LISTEN, value: "{{ $any }}:8007" }
- { name: GUACAMOLE_API_LISTEN, value: "{{ $any }}:8008" }
- { name: GUACAMOLE_PEER_LISTEN, value: "{{ $any }}:8009" }
- { name: GUACAMOLE_POSTGRES_LISTEN, value: "{{ $any }}:5432" }
- { name: GUACAMOLE_API_ADVERTISE, value: "$(GUACAMOLE_NAME).{{ $domain }}:8008" }
- { name: GUACAMOLE_PEER_ADVERTISE, value: "$(GUACAMOLE_NAME).{{ $domain }}:8009" }
- { name: GUACAMOLE_POSTGRES_ADVERTISE, value: "$(GUACAMOLE_NAME).{{ $domain }}:5432" }
- { name: GUACAMOLE_POSTGRES_CERTIFICATE_NAMES, value: {{ include "guacamole.certificateNames" . | quote }} }
{{- if (.Values.storage.wal).size }}
- { name: GUACAMOLE_POSTGRES_WAL_DISK, value: /var/lib/postgresql/wal }
{{- end }}
- { name: GUACAMOLE_POOLER_ENABLED, value: {{ quote .Values.pooler.enabled }} }
- name: GUACAMOLE_KUBERNETES_POD_IP
  valueFrom:
    fieldRef: { fieldPath: status.podIP }
- { name: GUACAMOLE_KUBERNETES_PRIMARY_SERVICE, value: {{ $name }}-primary }
- { name: GUACAMOLE_KUBERNETES_STANDBY_SERVICE, value: {{ $name }}-standbys }
- { name: GUACAMOLE_KUBERNETES_WANTED_SECRET, value: {{ $name }}-wanted }
{{- if not .isForHash }}
# The hooks see by it which pods a revision would restart.
- { name: POD_TEMPLATE_HASH, value: {{ include "guacamole.podHash" . | quote }} }
{{- end }}
{{- range .Values.member.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Of the members' pod template, without the variable that has it. */}}
{{- define "guacamole.podHash" -}}
{{- $root := dict "isForHash" true "Values" .Values "Release" .Release "Chart" .Chart "Capabilities" .Capabilities "Template" .Template -}}
{{- (include (print .Template.BasePath "/statefulset.yaml") $root | fromYaml).spec.template | toJson | sha256sum | trunc 16 -}}
{{- end }}
