apiVersion: v2
name: apus
description: An event-streaming cluster that speaks Kafka's protocol
type: application
version: 0.6.0
appVersion: "0.6.0"
# Pods learn their node id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
