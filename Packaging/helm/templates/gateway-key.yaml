{{- $name := include "apus.keySecret" . }}
{{- if and $name (not .Values.gateway.keySecret) }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "apus.gatewaySelector" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and only this key opens the connectors' secrets in them.
    helm.sh/resource-policy: keep
# helm template generates another key each time, which must not replace this one.
immutable: true
data:
  key: {{ dig "data" "key" (randBytes 32 | b64enc) $installed }}
{{- end }}
