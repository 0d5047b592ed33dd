apiVersion: v2
name: quorate
description: A replicated, strongly consistent key-value store
type: application
version: 0.15.0
appVersion: 0.15.0
# The StatefulSet's retention policy for volumes is enabled by default from 1.27.
kubeVersion: '>=1.27.0-0'
