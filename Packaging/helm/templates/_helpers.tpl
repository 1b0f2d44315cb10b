{{- define "apus.selector" -}}
app.kubernetes.io/name: apus
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Not the nodes' name, by which their services and their disruption budget select. */}}
{{- define "apus.gatewaySelector" -}}
app.kubernetes.io/name: apus-gateway
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Each pod has a name below this one. */}}
{{- define "apus.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Empty without TLS. Nodes that differ in TLS cannot talk to each other, so an upgrade does not turn it on by itself. */}}
{{- define "apus.tlsSecret" -}}
{{- $isOn := .Values.tls.enabled }}
{{- if kindIs "invalid" $isOn }}
{{- $installed := dig "data" "server.properties" "" (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name) }}
{{- $isOn = or .Values.tls.secret (and .Values.auth.enabled (not (contains "BROKER:SASL_PLAINTEXT" $installed))) }}
{{- end }}
{{- if $isOn }}{{ .Values.tls.secret | default (printf "%s-certificate" .Release.Name) }}{{ end }}
{{- end }}

{{- define "apus.protocol" -}}
{{ if .Values.auth.enabled }}SASL_{{ end }}{{ if include "apus.tlsSecret" . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- define "apus.loginSecret" -}}
{{ .Values.auth.secret | default (printf "%s-logins" .Release.Name) }}
{{- end }}

{{/* Empty for the namespace's default. An upgrade with --reuse-values from an earlier chart has no such values. */}}
{{- define "apus.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- $account.name | default (empty $account.create | ternary "" .Release.Name) }}
{{- end }}

{{/* server.properties. It does not depend on the number of replicas, so adding brokers restarts none. */}}
{{- define "apus.properties" -}}
{{- $protocol := include "apus.protocol" . }}
{{- $servers := list }}
{{- range until (int .Values.controllers) }}
{{- $servers = append $servers (printf "%s-%d.%s:9093" $.Release.Name . (include "apus.domain" $)) }}
{{- end }}
{{- $settings := dict
  "log.dirs" "/var/lib/kafka/data/logs"
  "listener.security.protocol.map" (printf "CLIENT:%s,BROKER:%s,CONTROLLER:%s" $protocol $protocol $protocol)
  "inter.broker.listener.name" "BROKER"
  "controller.listener.names" "CONTROLLER"
  "controller.quorum.bootstrap.servers" (join "," $servers)
  "controller.quorum.auto.join.enable" "true"
  "metrics.listener" ":9404"
}}
{{- if .Values.auth.enabled }}
{{- $password := "${secrets:/etc/apus/logins:node-password}" }}
{{- $settings = merge $settings (dict
  "config.providers" "secrets"
  "config.providers.secrets.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
  "config.providers.secrets.param.allowed.paths" "/etc/apus/logins"
  "sasl.enabled.mechanisms" "PLAIN"
  "listener.name.client.sasl.enabled.mechanisms" "SCRAM-SHA-256,SCRAM-SHA-512"
  "sasl.mechanism.inter.broker.protocol" "PLAIN"
  "sasl.mechanism.controller.protocol" "PLAIN"
  "sasl.jaas.config" (printf "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" password=\"%s\" user_node=\"%s\";" $password $password)
  "sasl.scram.initial.user" "admin"
  "sasl.scram.initial.password" "${secrets:/etc/apus/logins:admin-password}"
  "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
  "super.users" "User:admin;User:node"
) }}
{{- end }}
{{- if include "apus.tlsSecret" . }}
{{- $_ := set $settings "ssl.keystore.location" "/etc/apus/tls/tls-combined.pem" }}
{{- $_ := set $settings "ssl.truststore.location" "/etc/apus/tls/ca.crt" }}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{- /* A large number would be printed with an exponent. */}}
{{- $value = kindIs "float64" $value | ternary (toJson $value) $value }}
{{- /* The nodes need the chart's own entries of these two. */}}
{{- $separator := get (dict "super.users" ";" "config.providers" ",") $name }}
{{- if kindIs "slice" $value }}{{ $value = join ($separator | default ",") $value }}{{ end }}
{{- if $separator }}{{ $value = list (get $settings $name) $value | compact | join $separator }}{{ end }}
{{- $_ := set $settings $name $value }}
{{- end }}
{{- range $name, $value := $settings }}
{{ $name }}={{ $value }}
{{- end }}
{{- end }}

{{- /* The Secret with the key for connectors' secrets. Empty if no gateway runs connectors. */}}
{{- define "apus.keySecret" -}}
{{- $gateway := .Values.gateway | default dict }}
{{- if and $gateway.replicas (or $gateway.connect (get ($gateway.settings | default dict) "connect.listeners")) }}
{{- $gateway.keySecret | default (printf "%s-gateway-key" .Release.Name) }}
{{- end }}
{{- end }}
