apiVersion: v2
name: guacamole
description: A PostgreSQL cluster that fails over by itself and loses no acknowledged commit
type: application
version: 0.5.0
appVersion: 0.5.0
# The member is a native sidecar.
kubeVersion: ">=1.29.0-0"
