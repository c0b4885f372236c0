apiVersion: v2
name: kvorum
description: A strongly consistent key-value store
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: '>=1.25.0-0'
