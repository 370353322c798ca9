{{- if not .Values.skipChecks }}
{{- $name := include "guacamole.name" . }}
{{- $before := "pre-install,pre-upgrade" }}
{{- $after := "post-install,post-upgrade" }}
{{- $awaitsSpec := and .Values.spec (not .Values.recover) }}
{{- $events := list "pre-rollback" }}
{{- if not .Values.recover }}{{ $events = append $events $before }}{{ end }}
{{- if $awaitsSpec }}{{ $events = append $events $after }}{{ end }}
{{- $rights := list . "hook" (join "," $events) -1 }}
# The rights are hooks too, so they are there before the release has changed anything.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "guacamole.hookMetadata" $rights | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "guacamole.hookMetadata" $rights | nindent 2 }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get] }
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [{{ range until (int .Values.members) }}{{ $name }}-{{ . }}, {{ end }}]
    verbs: [get]
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-wanted], verbs: [get] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], resourceNames: [{{ $name }}-primary], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "guacamole.hookMetadata" $rights | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hook }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-hook, namespace: {{ quote .Release.Namespace }} }
---
# A rollback runs the hooks of the revision that it goes to.
{{ include "guacamole.hookJob" (list . (ternary "rollback" "rollback-to-recover" (empty .Values.recover)) "pre-rollback") }}
{{- if not .Values.recover }}
---
{{ include "guacamole.hookJob" (list . "check" $before) }}
{{- end }}
{{- if $awaitsSpec }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "guacamole.hookMetadata" (list . "next" $before -1) | nindent 2 }}
data:
  spec.yaml: {{ include "guacamole.specData" .Values.spec }}
---
{{ include "guacamole.hookJob" (list . "spec" $after) }}
{{- end }}
{{- end }}
