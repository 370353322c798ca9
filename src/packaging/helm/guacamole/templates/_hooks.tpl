{{/* Takes the root, the end of the name, Helm's events and the weight. The labels keep a hook out of the Services, the budget and the spreading. */}}
{{- define "guacamole.hookMetadata" -}}
{{- $root := index . 0 -}}
name: {{ printf "%s-%s" (include "guacamole.name" $root) (index . 1) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "guacamole.hookLabels" $root | nindent 2 }}
annotations:
  helm.sh/hook: {{ index . 2 }}
  helm.sh/hook-weight: {{ index . 3 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed,hook-succeeded
{{- end }}

{{- define "guacamole.hookLabels" -}}
app.kubernetes.io/name: guacamole-hook
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the root, what the hook does, and Helm's events. */}}
{{- define "guacamole.hookJob" -}}
{{- $root := index . 0 -}}
{{- $moment := index . 1 -}}
{{- $readsSpec := and (eq $moment "check") $root.Values.spec -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "guacamole.hookMetadata" (list $root $moment (index . 2) 0) | nindent 2 }}
spec:
  backoffLimit: 0
  # A pod that is evicted has refused nothing, and gets a successor.
  podFailurePolicy:
    rules:
      - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
  # One that has failed stays for its log, and 'helm uninstall' leaves it.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "guacamole.hookLabels" $root | nindent 8 }}
        # The proxy of a service mesh would never end, and so neither would the Job.
        sidecar.istio.io/inject: "false"
        kuma.io/sidecar-injection: disabled
      annotations:
        linkerd.io/inject: disabled
        consul.hashicorp.com/connect-inject: "false"
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $root.Release.Name }}-hook
      # As the first process, the shell ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      {{- include "guacamole.podSettings" $root | nindent 6 }}
      containers:
        - name: hook
          {{- include "guacamole.container" (list $root "sidecar") | nindent 10 }}
          # Only a refusal fails, so that a hook that crashes blocks no repair.
          command: [sh, -c, 'guacamole helm-hook "$@"; [ $? != 3 ]', hook]
          args: {{ list $moment $root.Release.Namespace $root.Release.Name (toString $root.Values.members) (include "guacamole.podHash" $root) | toJson }}
          resources: {{ toJson $root.Values.member.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
            {{- if $readsSpec }}
            - { name: next, mountPath: /etc/guacamole/next, readOnly: true }
            {{- end }}
      volumes:
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt, items: [{ key: ca.crt, path: ca.crt }] }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
        {{- if $readsSpec }}
        - { name: next, secret: { secretName: {{ $root.Release.Name }}-next, defaultMode: 288 } }
        {{- end }}
{{- end }}
