{{- /* An upgrade with --reuse-values from a chart without the gateway has no such values. */}}
{{- if dig "replicas" 0 (.Values.gateway | default dict) }}
{{- $gateway := .Values.gateway }}
{{- if ne (empty $gateway.user) (empty $gateway.secret) }}
{{- fail "gateway.user and gateway.secret go together" }}
{{- end }}
{{- $tls := include "apus.tlsSecret" . }}
{{- $keySecret := include "apus.keySecret" . }}
{{- $scheme := empty $tls | ternary "http" "https" }}
{{- $name := printf "%s-gateway" .Release.Name }}
{{- $settings := dict
  "bootstrap.servers" (printf "%s:9092" (include "apus.domain" .))
  "kafkastore.security.protocol" (include "apus.protocol" .)
  "listeners" (printf "%s://0.0.0.0:8081" $scheme)
  "records.listeners" (printf "%s://0.0.0.0:8082" $scheme)
  "authentication.method" (.Values.auth.enabled | ternary "BASIC" "NONE")
  "allowed.hosts" (printf "%s.%s,%s.%s.svc.%s" $name .Release.Namespace $name .Release.Namespace .Values.clusterDomain)
}}
{{- if .Values.auth.enabled }}
{{- $_ := set $settings "kafkastore.sasl.mechanism" "SCRAM-SHA-512" }}
{{- $_ := set $settings "kafkastore.sasl.username" ($gateway.user | default "admin") }}
{{- $_ := set $settings "super.users" "User:admin" }}
{{- end }}
{{- if $tls }}
{{- $_ := set $settings "kafkastore.ssl.truststore.location" "/etc/apus/tls/ca.crt" }}
{{- $_ := set $settings "ssl.keystore.location" "/etc/apus/tls/tls-combined.pem" }}
{{- end }}
{{- if $gateway.sql }}
{{- $_ := set $settings "sql.listeners" (printf "%s://0.0.0.0:8088" $scheme) }}
{{- $_ := set $settings "sql.state.dir" "/var/lib/apus-gateway" }}
{{- end }}
{{- if $gateway.connect }}
{{- $_ := set $settings "connect.listeners" (printf "%s://0.0.0.0:8083" $scheme) }}
{{- end }}
{{- range $key, $value := $gateway.settings }}
{{- $_ := set $settings $key (kindIs "float64" $value | ternary (toJson $value) $value) }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "apus.gatewaySelector" . | nindent 4 }}
spec:
  selector: {{- include "apus.gatewaySelector" . | nindent 4 }}
  ports:
    - {name: registry, port: 8081}
    - {name: records, port: 8082}
    {{- if $gateway.sql }}
    - {name: sql, port: 8088}
    {{- end }}
    {{- if $gateway.connect }}
    - {name: connect, port: 8083}
    {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "apus.gatewaySelector" . | nindent 4 }}
spec:
  replicas: {{ $gateway.replicas }}
  selector:
    matchLabels: {{- include "apus.gatewaySelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "apus.gatewaySelector" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: gateway
          image: {{ .Values.image | quote }}
          command:
            - gatewayd
            {{- range $key, $value := $settings }}
            - {{ printf "--override=%s=%v" $key $value | quote }}
            {{- end }}
          {{- if or .Values.auth.enabled $keySecret }}
          env:
          {{- end }}
          {{- if $keySecret }}
            - name: APUS_GATEWAY_CONNECT_ENCRYPTION_KEY
              valueFrom:
                secretKeyRef: {name: {{ quote $keySecret }}, key: key}
          {{- end }}
          {{- if .Values.auth.enabled }}
            - name: APUS_GATEWAY_KAFKASTORE_SASL_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ $gateway.secret | default (include "apus.loginSecret" .) | quote }}
                  key: {{ empty $gateway.secret | ternary "admin-password" "password" }}
          {{- end }}
          ports:
            - {name: registry, containerPort: 8081}
            - {name: records, containerPort: 8082}
            {{- if $gateway.sql }}
            - {name: sql, containerPort: 8088}
            {{- end }}
            {{- if $gateway.connect }}
            - {name: connect, containerPort: 8083}
            {{- end }}
          readinessProbe:
            httpGet: {path: /health, port: registry, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson $gateway.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/apus-gateway}
            - {name: temporary, mountPath: /tmp}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/apus/tls}
            {{- end }}
      volumes:
        - {name: state, emptyDir: {}}
        - {name: temporary, emptyDir: {}}
        {{- if $tls }}
        - name: tls
          secret: {secretName: {{ quote $tls }}}
        {{- end }}
{{- end }}
