apiVersion: v2
name: notes
description: A StatefulSet behind an Ingress, whose pods read a secret with the role of their service account.
version: 0.1.0
