apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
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
  {{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
  # Without this right, OpenShift refuses the addresses of pods in an EndpointSlice.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices/restricted]
    resourceNames: [{{ .Release.Name }}-primary, {{ .Release.Name }}-standbys]
    verbs: [create]
  {{- end }}
  # The leader notes there which spec it has applied.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ .Release.Name }}-wanted]
    verbs: [get, update]
  {{- if .Values.followSpecSecret }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ required "followSpecSecret needs specSecret, the name of the Secret with the passwords." .Values.specSecret | quote }}]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "guacamole.metadata" (list . "") | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .Release.Name }} }
subjects:
  - { kind: ServiceAccount, name: {{ quote .Release.Name }}, namespace: {{ quote .Release.Namespace }} }
