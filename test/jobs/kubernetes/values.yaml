# The values of every installation in the Kubernetes test.
auth: { existingSecret: auth }
tls: { existingSecret: tls, mutual: true }
broker:
  resources:
    requests: { cpu: 50m }
provisioning:
  passwordSecret: passwords
  topics:
    - { name: orders, queues: 2 }
    - { name: ordered, type: FIFO, queues: 2 }
  consumerGroups:
    - { name: billing, consumeFrom: first }
    - { name: audit, consumeFrom: first }
  users:
    - name: shop
      permissions:
        - { role: producer, topics: [orders] }
        - { role: consumer, topics: [orders], groups: [billing, audit] }
