kind: GlobalDatasource
metadata: { name: prometheus }
spec:
  default: true
  plugin:
    kind: PrometheusDatasource
    spec:
      scrapeInterval: 15s
      proxy:
        kind: HTTPProxy
        spec: { url: 'http://prometheus:9090' }
