{{- $bucket := .Values.bucket | default dict }}
{{- $tls := include "apus.tlsSecret" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "apus.selector" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  # The first pod is not ready before the others run. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Clients get this long to find a restarted broker before the next one stops.
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "apus.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "apus.selector" . | nindent 8 }}
      annotations:
        checksum/settings: {{ include "apus.properties" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with include "apus.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        {{- range list .Values.zoneLabel "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          {{- if and $.Values.separateMachines (eq . "kubernetes.io/hostname") }}
          whenUnsatisfiable: DoNotSchedule
          minDomains: {{ min 3 (int $.Values.controllers) }}
          # Machines that take none of these pods do not count as empty ones.
          nodeTaintsPolicy: Honor
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: {{- include "apus.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: apus
          image: {{ .Values.image | quote }}
          command:
            - bash
            - -c
            - |
              export KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=CLIENT://:9092,BROKER://:9094
              export KAFKA_ADVERTISED_LISTENERS="CLIENT://$HOST:9092,BROKER://$HOST:9094"
              if [ "$KAFKA_NODE_ID" -lt {{ .Values.controllers }} ]; then
                KAFKA_PROCESS_ROLES+=,controller KAFKA_LISTENERS+=,CONTROLLER://:9093
                KAFKA_ADVERTISED_LISTENERS+=",CONTROLLER://$HOST:9093"
              fi
              if [ -n "$ZONE" ]; then export KAFKA_BROKER_RACK="$ZONE"; fi
              exec /etc/kafka/docker/run
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HOST
              value: $(POD).{{ include "apus.domain" . }}
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zoneLabel }}']"}}
            {{- range $name, $value := $bucket.variables }}
            - name: {{ quote $name }}
              value: {{ quote $value }}
            {{- end }}
          {{- with $bucket.secret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: broker, containerPort: 9094}
            - {name: metrics, containerPort: 9404}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: settings, mountPath: /mnt/shared/config}
            {{- if .Values.auth.enabled }}
            - {name: logins, mountPath: /etc/apus/logins}
            {{- end }}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/apus/tls}
            {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ .Release.Name | quote }}}
        {{- if .Values.auth.enabled }}
        - name: logins
          secret: {secretName: {{ include "apus.loginSecret" . | quote }}}
        {{- end }}
        {{- if $tls }}
        - name: tls
          secret: {secretName: {{ quote $tls }}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
