# For a client's first connection. It leads to the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "apus.selector" . | nindent 4 }}
spec:
  selector: {{- include "apus.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
---
# Gives each pod its name.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "apus.selector" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "apus.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
    - {name: controller, port: 9093}
    - {name: broker, port: 9094}
    - {name: metrics, port: 9404}
