apiVersion: v1
kind: ServiceAccount
metadata:
  name: notes
  annotations: {eks.amazonaws.com/role-arn: "{{ .Values.role }}"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: notes}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: notes
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: notes}}
  template:
    metadata: {labels: {app: notes}}
    spec:
      serviceAccountName: notes
      securityContext: {runAsUser: 1000, fsGroup: 1000}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: notes}}}
      containers:
      - name: server
        image: {{ .Values.image }}
        command: ["{{ .Values.python }}", -c, {{ .Files.Get "server.py" | toJson }}]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {port: http}, periodSeconds: 2, timeoutSeconds: 5}
        # As on AWS, the load balancer learns of a pod's deletion after the pod does.
        lifecycle: {preStop: {sleep: {seconds: 8}}}
      - name: shell
        image: barque.local/busybox:1
        command: [sh, -c, "trap exit TERM; sleep inf & wait"]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: notes}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: notes}}}
