# For the operator of Prometheus, and a release "ringleader" of the chart. The chart makes the Secrets with the certificate and the
# password. You make the one with a token:
#
#   ringleader token issue --role viewer --name prometheus > viewer.token
#   kubectl create secret generic ringleader-metrics --from-file token=viewer.token
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: ringleader
spec:
  selector: {matchLabels: {app.kubernetes.io/name: ringleader}}
  endpoints:
    - port: http
      scheme: https
      tlsConfig: # without a check of the certificate, others could get the token
        ca: {secret: {name: ringleader-http, key: ca.crt}}
        serverName: ringleader-coordinator # Prometheus calls the addresses of pods
      authorization: {credentials: {name: ringleader-metrics, key: token}}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ringleader-workers
spec:
  selector: {matchLabels: {app.kubernetes.io/name: ringleader, app.kubernetes.io/component: worker}}
  podMetricsEndpoints:
    # A pod has a port for each device: metrics-0 (7690), metrics-1 (7689) and so on.
    - relabelings: [{action: keep, sourceLabels: [__meta_kubernetes_pod_container_port_name], regex: "metrics-[0-9]+"}]
      authorization: {credentials: {name: ringleader-worker-metrics, key: password}}
