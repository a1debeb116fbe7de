apiVersion: v2
name: ringfort
description: A cluster of the Ringfort key-value database
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.25.0-0"
