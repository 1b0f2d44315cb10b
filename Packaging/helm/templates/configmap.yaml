apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "apus.selector" . | nindent 4 }}
data:
  controllers: {{ .Values.controllers | quote }}
  server.properties: |
    {{- include "apus.properties" . | trim | nindent 4 }}
