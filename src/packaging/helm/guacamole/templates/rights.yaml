apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    resourceNames: [{{ .Release.Name }}-primary, {{ .Release.Name }}-standbys]
    verbs: [get, update]
  # The leader notes there which spec it has applied.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ .Release.Name }}-wanted]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .Release.Name }} }
subjects:
  - { kind: ServiceAccount, name: {{ quote .Release.Name }}, namespace: {{ quote .Release.Namespace }} }
