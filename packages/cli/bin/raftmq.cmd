@node "%~dp0raftmq.js" %*
