# /etc/raftmq/broker.yaml: identical on all replicas of the broker group.
brokerGroup: broker-a
# id@raftHost:raftPort@grpcHost:grpcPort
peers:
  - 0@10.0.0.1:10912@10.0.0.1:8081
  - 1@10.0.0.2:10912@10.0.0.2:8081
  - 2@10.0.0.3:10912@10.0.0.3:8081
namesrvAddr:
  - 10.0.0.1:9876
  - 10.0.0.2:9876
  - 10.0.0.3:9876
dataDir: /var/lib/raftmq
clusterSecretFile: /etc/raftmq/cluster-secret
accessControl: enforce
# The initial password of the user admin.
adminPasswordFile: /etc/raftmq/admin-password
