{{- $controllers := int .Values.controllers }}
{{- if not (has $controllers (list 1 3 5)) }}
{{- fail "controllers must be 1, 3 or 5" }}
{{- end }}
{{- if lt (int .Values.replicas) $controllers }}
{{- fail "replicas must be at least as many as controllers" }}
{{- end }}
{{- $installed := dig "data" "controllers" (toString $controllers) (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name) }}
{{- if ne $installed (toString $controllers) }}
{{- fail (printf "controllers cannot change after the installation; it is %s" $installed) }}
{{- end }}
