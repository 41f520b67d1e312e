apiVersion: v1
kind: Service
metadata: {name: notes}
spec: {selector: {app: notes}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: v1
kind: Service
metadata: {name: first}
spec: {selector: {statefulset.kubernetes.io/pod-name: notes-0}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: notes
  annotations:
    alb.ingress.kubernetes.io/scheme: internet-facing
    alb.ingress.kubernetes.io/target-type: ip
spec:
  ingressClassName: alb
  tls: [{hosts: [notes.example.com]}]
  rules:
  - host: notes.example.com
    http: {paths: [{path: /first, pathType: Prefix, backend: {service: {name: first, port: {number: 80}}}}]}
  - http: {paths: [{path: /, pathType: Exact, backend: {service: {name: notes, port: {name: http}}}}]}
