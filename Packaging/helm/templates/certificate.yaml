{{- $name := include "apus.tlsSecret" . }}
{{- if and $name (not .Values.tls.secret) }}
{{- $data := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- if not $data }}
{{- $names := list (printf "*.%s" (include "apus.domain" .)) "localhost" }}
{{- range list "" "-nodes" "-gateway" }}
{{- $service := printf "%s%s" $.Release.Name . }}
{{- $short := printf "%s.%s" $service $.Release.Namespace }}
{{- $names = concat $names (list $service $short (printf "%s.svc" $short) (printf "%s.svc.%s" $short $.Values.clusterDomain)) }}
{{- end }}
{{- /* The authority's key is not kept, so it signs nothing else. */}}
{{- $authority := genCA (printf "%s authority" .Release.Name) 3650 }}
{{- $own := genSignedCert .Release.Name nil $names 3650 $authority }}
{{- $data = dict "tls-combined.pem" (print $own.Key $own.Cert | b64enc) "ca.crt" (b64enc $authority.Cert) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "apus.selector" . | nindent 4 }}
  annotations:
    # Clients trust its authority, also after the release is installed again.
    helm.sh/resource-policy: keep
data: {{ toJson $data }}
{{- end }}
