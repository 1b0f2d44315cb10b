{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "apus.serviceAccount" . | quote }}
  labels: {{- include "apus.selector" . | nindent 4 }}
  annotations: {{ toJson ($account.annotations | default dict) }}
# The nodes never call Kubernetes' API. A cloud mounts a token of its own for the role.
automountServiceAccountToken: false
{{- else if $account.annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true" }}
{{- end }}
