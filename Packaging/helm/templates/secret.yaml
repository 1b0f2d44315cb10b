{{- if and .Values.auth.enabled (not .Values.auth.secret) }}
{{- $name := include "apus.loginSecret" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "apus.selector" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and so does the password of admin in them.
    helm.sh/resource-policy: keep
data:
  {{- range list "admin-password" "node-password" }}
  {{ . }}: {{ dig "data" . (randAlphaNum 32 | b64enc) $installed }}
  {{- end }}
{{- end }}
