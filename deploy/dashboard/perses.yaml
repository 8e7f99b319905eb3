# Perses in ../compose.yaml. perses/raftmq.json is what it makes of raftmq.json: test/soak/compose.ts compares them.
database:
  file: { folder: /perses, extension: json }
provisioning:
  folders: [/etc/raftmq/perses]
