kind: Project
metadata: { name: raftmq }
