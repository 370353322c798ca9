apiVersion: v2
name: guacamole
description: A highly available PostgreSQL cluster with automatic failover that loses no acknowledged commit
type: application
version: 0.10.0
appVersion: 0.10.0
# The member is a native sidecar.
kubeVersion: ">=1.29.0-0"
