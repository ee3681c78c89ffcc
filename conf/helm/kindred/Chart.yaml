apiVersion: v2
name: kindred
description: A highly available key-value store that speaks the Redis protocol
type: application
version: 1.0.0
appVersion: "1.0.0"
kubeVersion: ">=1.25.0-0"
keywords: [database, key-value, redis]
