# Apply in every cluster, outside the payload.
#
# Sidecars take requests for the public name straight to the leader, wherever DNS points.
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: web
spec:
  hosts: [web.example.com]
  resolution: DNS
  ports:
    - {name: http, number: 80, protocol: HTTP}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: web
spec:
  hosts: [web.example.com, web.default.svc.cluster.local]
  http:
    - route:
        - destination: {host: web.default.svc.cluster.local, port: {number: 80}}
      timeout: 15s
      # Retry only requests that never reached the application.
      retries: {attempts: 5, retryOn: "connect-failure,refused-stream"}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: web
spec:
  host: web.default.svc.cluster.local
  trafficPolicy:
    connectionPool:
      tcp: {connectTimeout: 1s}
    tls:
      # A standby's endpoint is not a pod, so automatic mTLS would send it plain text.
      mode: ISTIO_MUTUAL
      # The gateway routes by this name. With web's name, it could send the connection on to another cluster.
      sni: outbound_.8080_._.web-local.default.svc.cluster.local
      # The ServiceAccount of the payload's pods, which Istio cannot learn in a standby.
      subjectAltNames: [spiffe://cluster.local/ns/default/sa/default]
---
# Leave this out if the east-west gateway exposes "*.local" already.
apiVersion: networking.istio.io/v1
kind: Gateway
metadata:
  name: web-local
spec:
  selector: {istio: eastwestgateway}
  servers:
    - port: {name: tls, number: 15443, protocol: TLS}
      tls: {mode: AUTO_PASSTHROUGH}
      hosts: [web-local.default.svc.cluster.local]
