# The outcomes of Apache RocketMQ. Do not edit; see docs/internals/suites.md.
# -PATH leaves a field out, and ^PATH writes its name in another case. X is the name of the topic, group and client.
send:
  - variants: complete -frame.flag ^frame.flag -frame.language ^frame.language -frame.serializeTypeCurrentRPC ^frame.serializeTypeCurrentRPC
      -frame.version ^frame.version -a ^a -c ^c -d ^d -i.WAIT ^i.WAIT -j ^j -k ^k -m ^m -n ^n unquoted
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: ^frame.code
    "4.9": "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
    "5.5": code 3
  - variants: -frame.extFields -b ^b -e ^e -f ^f -g ^g -h ^h no-zeros
    both: code 1
  - variants: ^frame.extFields
    "4.9": "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
    "5.5": code 1
  - variants: -frame.opaque
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7; other opaque"
  - variants: ^frame.opaque
    "4.9": "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
    "5.5": "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7; other opaque"
  - variants: -i.KEYS ^i.KEYS
    both: "code 0: m in X/1 id=sent tag=TagA color=red flag=7"
  - variants: -i.UNIQ_KEY ^i.UNIQ_KEY
    both: "code 0: m in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -i.TAGS ^i.TAGS
    both: "code 0: m in X/1 id=sent keys=k1+k2 color=red flag=7"
  - variants: -i.color ^i.color
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 flag=7"
  - variants: -i ^i
    both: "code 0: m in X/1 id=other flag=7"
send V1:
  - variants: complete -producerGroup ^producerGroup -defaultTopic ^defaultTopic -defaultTopicQueueNums ^defaultTopicQueueNums -properties.WAIT
      ^properties.WAIT -reconsumeTimes ^reconsumeTimes -unitMode ^unitMode -batch ^batch -bname ^bname unquoted
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -topic ^topic -queueId ^queueId -sysFlag ^sysFlag -bornTimestamp ^bornTimestamp -flag ^flag no-zeros
    both: code 1
  - variants: -properties.KEYS ^properties.KEYS
    both: "code 0: m in X/1 id=sent tag=TagA color=red flag=7"
  - variants: -properties.UNIQ_KEY ^properties.UNIQ_KEY
    both: "code 0: m in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -properties.TAGS ^properties.TAGS
    both: "code 0: m in X/1 id=sent keys=k1+k2 color=red flag=7"
  - variants: -properties.color ^properties.color
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 flag=7"
  - variants: -properties ^properties
    both: "code 0: m in X/1 id=other flag=7"
delayed send:
  - variants: complete -a ^a -c ^c -d ^d -i.KEYS ^i.KEYS -i.UNIQ_KEY ^i.UNIQ_KEY -i.WAIT ^i.WAIT -i.TAGS ^i.TAGS -i.color ^i.color -j ^j -k ^k
      -m ^m -n ^n unquoted
    both: "code 0: held"
  - variants: -b ^b -e ^e -f ^f -g ^g -h ^h no-zeros
    both: code 1
  - variants: -i.DELAY ^i.DELAY
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -i ^i
    both: "code 0: m in X/1 id=other flag=7"
batch:
  - variants: complete -a ^a -c ^c -d ^d -i.WAIT ^i.WAIT -j ^j -k ^k -n ^n -body.WAIT ^body.WAIT unquoted
    "4.9": "code 0: part0 in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7, part1 in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7"
    "5.5": "code 0: part0 in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7, part1 in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -b ^b -e ^e -f ^f -g ^g -h ^h no-zeros
    both: code 1
  - variants: -i.UNIQ_KEY ^i.UNIQ_KEY -i ^i
    both: "code 0: part0 in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7, part1 in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -m ^m
    both: "code 0: binary in X/1 id=other flag=0"
  - variants: -body.KEYS ^body.KEYS
    "4.9": "code 0: part0 in X/1 id=other tag=TagA color=red flag=7, part1 in X/1 id=other tag=TagA color=red flag=7"
    "5.5": "code 0: part0 in X/1 id=sent tag=TagA color=red flag=7, part1 in X/1 id=sent tag=TagA color=red flag=7"
  - variants: -body.UNIQ_KEY ^body.UNIQ_KEY
    both: "code 0: part0 in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7, part1 in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -body.TAGS ^body.TAGS
    "4.9": "code 0: part0 in X/1 id=other keys=k1+k2 color=red flag=7, part1 in X/1 id=other keys=k1+k2 color=red flag=7"
    "5.5": "code 0: part0 in X/1 id=sent keys=k1+k2 color=red flag=7, part1 in X/1 id=sent keys=k1+k2 color=red flag=7"
  - variants: -body.color ^body.color
    "4.9": "code 0: part0 in X/1 id=other tag=TagA keys=k1+k2 flag=7, part1 in X/1 id=other tag=TagA keys=k1+k2 flag=7"
    "5.5": "code 0: part0 in X/1 id=sent tag=TagA keys=k1+k2 flag=7, part1 in X/1 id=sent tag=TagA keys=k1+k2 flag=7"
send to a new topic:
  - variants: complete -a ^a -i.WAIT ^i.WAIT -i ^i -j ^j -k ^k -m ^m -n ^n unquoted
    both: "code 0: topic read=4 write=4 perm=6; delivered m in X/1 id=other flag=7"
  - variants: -b ^b -c ^c -d ^d
    both: code 1
  - variants: -e ^e -f ^f -h ^h no-zeros
    both: "code 1: topic read=4 write=4 perm=6"
  - variants: -g ^g
    "4.9": "code 1: topic read=4 write=4 perm=6"
    "5.5": code 1
send of a retry:
  - variants: complete -a ^a -c ^c -d ^d -i.WAIT ^i.WAIT -i.RECONSUME_TIME ^i.RECONSUME_TIME -i.MAX_RECONSUME_TIMES ^i.MAX_RECONSUME_TIMES
      -i.DELAY ^i.DELAY -k ^k -m ^m -n ^n -l ^l unquoted
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: -b ^b -e ^e -f ^f -g ^g -h ^h no-zeros
    both: code 1
  - variants: -i.KEYS ^i.KEYS
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA color=red origin=X flag=7 retries=1"
  - variants: -i.UNIQ_KEY ^i.UNIQ_KEY
    both: "code 0: m in %RETRY%X/0 id=other tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: -i.TAGS ^i.TAGS
    both: "code 0: m in %RETRY%X/0 id=sent keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: -i.color ^i.color
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 origin=X flag=7 retries=1"
  - variants: -i.RETRY_TOPIC ^i.RETRY_TOPIC
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red flag=7 retries=1"
  - variants: -i ^i
    both: "code 0: m in %RETRY%X/0 id=other flag=7 retries=1"
  - variants: -j ^j
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7"
send of a dead letter:
  - variants: complete -a ^a -c ^c -d ^d -i.WAIT ^i.WAIT -i.RECONSUME_TIME ^i.RECONSUME_TIME -i.MAX_RECONSUME_TIMES ^i.MAX_RECONSUME_TIMES
      -i.DELAY ^i.DELAY -k ^k -m ^m -n ^n unquoted
    both: "code 0: m in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=3"
  - variants: -b ^b -e ^e -f ^f -g ^g -h ^h no-zeros
    both: code 1
  - variants: -i.KEYS ^i.KEYS
    both: "code 0: m in %DLQ%X/0 id=sent tag=TagA color=red origin=X flag=7 retries=3"
  - variants: -i.UNIQ_KEY ^i.UNIQ_KEY
    both: "code 0: m in %DLQ%X/0 id=other tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=3"
  - variants: -i.TAGS ^i.TAGS
    both: "code 0: m in %DLQ%X/0 id=sent keys=k1+k2 color=red origin=X flag=7 retries=3"
  - variants: -i.color ^i.color
    both: "code 0: m in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 origin=X flag=7 retries=3"
  - variants: -i.RETRY_TOPIC ^i.RETRY_TOPIC
    both: "code 0: m in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red flag=7 retries=3"
  - variants: -i ^i
    both: "code 0: m in %DLQ%X/0 id=other flag=7 retries=3"
  - variants: -j ^j
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7"
  - variants: -l ^l
    both: "code 0: m in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=3"
half message:
  - variants: complete -a ^a -c ^c -d ^d -i.WAIT ^i.WAIT -j ^j -k ^k -m ^m -n ^n no-zeros unquoted
    both: "code 0: after the commit m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -b ^b -e ^e -f ^f -g ^g -h ^h
    both: code 1
  - variants: -i.KEYS ^i.KEYS
    both: "code 0: after the commit m in X/1 id=sent tag=TagA color=red flag=7"
  - variants: -i.UNIQ_KEY ^i.UNIQ_KEY
    both: "code 0: after the commit m in X/1 id=other tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -i.TAGS ^i.TAGS
    both: "code 0: after the commit m in X/1 id=sent keys=k1+k2 color=red flag=7"
  - variants: -i.color ^i.color
    both: "code 0: after the commit m in X/1 id=sent tag=TagA keys=k1+k2 flag=7"
  - variants: -i.TRAN_MSG ^i.TRAN_MSG -i.PGROUP ^i.PGROUP -i ^i
    both: code 0
commit:
  - variants: complete -topic ^topic -fromTransactionCheck ^fromTransactionCheck -msgId ^msgId -transactionId ^transactionId -bname ^bname
      no-zeros unquoted
    both: "code 0: m in X/1 id=sent tag=TagA keys=k1+k2 color=red flag=7"
  - variants: -producerGroup ^producerGroup -tranStateTableOffset ^tranStateTableOffset -commitLogOffset ^commitLogOffset -commitOrRollback
      ^commitOrRollback
    both: code 1
rollback:
  - variants: complete -topic ^topic -fromTransactionCheck ^fromTransactionCheck -msgId ^msgId -transactionId ^transactionId -bname ^bname
      no-zeros unquoted
    both: "code 0: not delivered"
  - variants: -producerGroup ^producerGroup -tranStateTableOffset ^tranStateTableOffset -commitLogOffset ^commitLogOffset -commitOrRollback
      ^commitOrRollback
    both: code 1
heartbeat:
  - variants: complete -frame.flag ^frame.flag -frame.language ^frame.language -frame.serializeTypeCurrentRPC ^frame.serializeTypeCurrentRPC
      -frame.version ^frame.version -body.consumerDataSet.consumeFromWhere ^body.consumerDataSet.consumeFromWhere
      -body.consumerDataSet.consumeType ^body.consumerDataSet.consumeType -body.consumerDataSet.messageModel
      ^body.consumerDataSet.messageModel -body.consumerDataSet.subscriptionDataSet.classFilterMode
      ^body.consumerDataSet.subscriptionDataSet.classFilterMode -body.consumerDataSet.subscriptionDataSet.expressionType
      ^body.consumerDataSet.subscriptionDataSet.expressionType -body.consumerDataSet.subscriptionDataSet.subVersion
      ^body.consumerDataSet.subscriptionDataSet.subVersion -body.consumerDataSet.subscriptionDataSet.tagsSet
      ^body.consumerDataSet.subscriptionDataSet.tagsSet -body.consumerDataSet.unitMode ^body.consumerDataSet.unitMode
      -body.heartbeatFingerprint ^body.heartbeatFingerprint -body.withoutSub ^body.withoutSub no-zeros quoted
    both: "code 0: consumer X; producer X; pulls b1,d1"
  - variants: ^frame.code
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": code 3
  - variants: -frame.opaque
    both: "code 0: consumer X; producer X; pulls b1,d1; other opaque"
  - variants: ^frame.opaque
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 0: consumer X; producer X; pulls b1,d1; other opaque"
  - variants: -body.clientID
    both: "code 1: consumer without ID; producer without ID; pulls b1,d1"
  - variants: ^body.clientID
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 1: consumer without ID; producer without ID; pulls b1,d1"
  - variants: -body.consumerDataSet.groupName
    both: code 1
  - variants: ^body.consumerDataSet.groupName ^body.consumerDataSet.subscriptionDataSet.topic
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": code 1
  - variants: -body.consumerDataSet.subscriptionDataSet.codeSet -body.consumerDataSet.subscriptionDataSet.subString
      -body.consumerDataSet.subscriptionDataSet
    both: "code 0: consumer X; producer X"
  - variants: ^body.consumerDataSet.subscriptionDataSet.codeSet ^body.consumerDataSet.subscriptionDataSet.subString
      ^body.consumerDataSet.subscriptionDataSet
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 0: consumer X; producer X"
  - variants: -body.consumerDataSet.subscriptionDataSet.topic
    "4.9": "code 1: consumer X"
    "5.5": code 1
  - variants: -body.consumerDataSet
    both: "code 0: producer X"
  - variants: ^body.consumerDataSet
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 0: producer X"
  - variants: -body.producerDataSet.groupName
    both: "code 1: consumer X; pulls b1,d1"
  - variants: ^body.producerDataSet.groupName
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 1: consumer X; pulls b1,d1"
  - variants: -body.producerDataSet
    both: "code 0: consumer X; pulls b1,d1"
  - variants: ^body.producerDataSet
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": "code 0: consumer X; pulls b1,d1"
  - variants: PascalCase UPPERCASE lowercase snake_case
    "4.9": "code 0: consumer X; producer X; pulls b1,d1"
    "5.5": code 0
unregister:
  - variants: complete -clientID ^clientID -bname ^bname no-zeros
    both: "code 0: left the group"
  - variants: -consumerGroup ^consumerGroup
    both: code 0
member list:
  - variants: complete no-zeros
    both: "code 0: X"
  - variants: -consumerGroup ^consumerGroup
    both: code 1
check filter:
  - variants: complete -body.clientId ^body.clientId -body.group ^body.group -body.subscriptionData.classFilterMode
      ^body.subscriptionData.classFilterMode -body.subscriptionData.codeSet ^body.subscriptionData.codeSet
      -body.subscriptionData.expressionType ^body.subscriptionData.expressionType -body.subscriptionData.subVersion
      ^body.subscriptionData.subVersion -body.subscriptionData.tagsSet ^body.subscriptionData.tagsSet -body.subscriptionData.topic
      ^body.subscriptionData.topic -body.subscriptionData ^body.subscriptionData no-zeros PascalCase UPPERCASE lowercase snake_case quoted
    both: "code 0: accepted"
  - variants: -body.subscriptionData.subString
    both: code 23
  - variants: ^body.subscriptionData.subString
    "4.9": "code 0: accepted"
    "5.5": code 23
pull:
  - variants: complete -frame.flag ^frame.flag -frame.language ^frame.language -frame.serializeTypeCurrentRPC ^frame.serializeTypeCurrentRPC
      -frame.version ^frame.version -bname ^bname -expressionType ^expressionType -maxMsgBytes ^maxMsgBytes no-zeros unquoted
    both: "code 0: got b1,d1; committed offset 1 in queue 1"
  - variants: ^frame.code
    "4.9": "code 0: got b1,d1; committed offset 1 in queue 1"
    "5.5": code 3
  - variants: -frame.extFields -consumerGroup ^consumerGroup -topic ^topic -queueId ^queueId -queueOffset ^queueOffset -maxMsgNums ^maxMsgNums
      -sysFlag ^sysFlag -subVersion ^subVersion
    both: code 1
  - variants: ^frame.extFields
    "4.9": "code 0: got b1,d1; committed offset 1 in queue 1"
    "5.5": code 1
  - variants: -frame.opaque
    both: "code 0: got b1,d1; committed offset 1 in queue 1; other opaque"
  - variants: ^frame.opaque
    "4.9": "code 0: got b1,d1; committed offset 1 in queue 1"
    "5.5": "code 0: got b1,d1; committed offset 1 in queue 1; other opaque"
  - variants: -suspendTimeoutMillis ^suspendTimeoutMillis
    "4.9": code 1
    "5.5": "code 0: got b1,d1; committed offset 1 in queue 1"
lite pull:
  - variants: complete -bname ^bname -commitOffset ^commitOffset -suspendTimeoutMillis ^suspendTimeoutMillis -subVersion ^subVersion
      -expressionType ^expressionType -maxMsgBytes ^maxMsgBytes no-zeros unquoted
    "5.5": "code 0: got b1,d1"
  - variants: -consumerGroup ^consumerGroup -topic ^topic -queueId ^queueId -queueOffset ^queueOffset -maxMsgNums ^maxMsgNums -sysFlag ^sysFlag
    "5.5": code 1
  - variants: -subscription ^subscription
    "5.5": "code 0: got b1,c1,d1"
pull without waiting:
  - variants: complete -bname ^bname -commitOffset ^commitOffset -suspendTimeoutMillis ^suspendTimeoutMillis -subVersion ^subVersion
      -expressionType ^expressionType -maxMsgBytes ^maxMsgBytes no-zeros unquoted
    both: "code 0: got b1,d1"
  - variants: -consumerGroup ^consumerGroup -topic ^topic -queueId ^queueId -queueOffset ^queueOffset -maxMsgNums ^maxMsgNums -sysFlag ^sysFlag
    both: code 1
  - variants: -subscription ^subscription
    both: "code 0: got b1,c1,d1"
query assignment:
  - variants: complete no-zeros
    "5.5": "code 0: PULL 0,PULL 1"
  - variants: -body.clientId ^body.clientId -body.strategyName ^body.strategyName
    "5.5": code 0
  - variants: -body.consumerGroup ^body.consumerGroup -body.messageModel ^body.messageModel -body.topic ^body.topic PascalCase UPPERCASE
      lowercase snake_case
    "5.5": code 1
POP:
  - variants: complete -bname ^bname -invisibleTime ^invisibleTime -pollTime ^pollTime -bornTime ^bornTime -initMode ^initMode -expType ^expType
      -order ^order no-zeros unquoted
    "5.5": "code 0: got a1,b1,d1"
  - variants: -consumerGroup ^consumerGroup -topic ^topic
    "5.5": code 1
  - variants: -queueId ^queueId
    "5.5": "code 0: got a0,b0,d0"
  - variants: -maxMsgNums ^maxMsgNums
    "5.5": code 210
  - variants: -exp ^exp
    "5.5": "code 0: got a1,b1,c1,d1"
ack:
  - variants: complete -bname ^bname no-zeros unquoted
    "5.5": "code 0: acknowledged b1"
  - variants: -consumerGroup ^consumerGroup
    "5.5": code 0
  - variants: -topic ^topic -queueId ^queueId -extraInfo ^extraInfo -offset ^offset
    "5.5": code 1
change invisible time:
  - variants: complete -bname ^bname -suspend ^suspend no-zeros unquoted
    "5.5": "code 0: returned b1"
  - variants: -consumerGroup ^consumerGroup
    "5.5": code 0
  - variants: -topic ^topic -queueId ^queueId -extraInfo ^extraInfo -offset ^offset -invisibleTime ^invisibleTime
    "5.5": code 1
commit offset:
  - variants: complete -bname ^bname no-zeros unquoted
    both: "code 0: offset 2 in queue 1"
  - variants: -consumerGroup ^consumerGroup
    "4.9": code 0
    "5.5": code 26
  - variants: -topic ^topic
    "4.9": code 0
    "5.5": code 1
  - variants: -queueId ^queueId -commitOffset ^commitOffset
    "4.9": code 1
    "5.5": code 29
query offset:
  - variants: complete -bname ^bname no-zeros unquoted
    both: "code 0: offset 2"
  - variants: -consumerGroup ^consumerGroup
    both: "code 0: offset 0"
  - variants: -topic ^topic -queueId ^queueId
    both: code 1
max offset:
  - variants: complete -bname ^bname -committed ^committed no-zeros unquoted
    both: "code 0: offset 4"
  - variants: -topic ^topic -queueId ^queueId
    both: code 1
min offset:
  - variants: complete -bname ^bname no-zeros unquoted
    both: "code 0: offset 0"
  - variants: -topic ^topic -queueId ^queueId
    both: code 1
offset by time:
  - variants: complete -bname ^bname -boundaryType ^boundaryType no-zeros unquoted
    both: "code 0: offset 0"
  - variants: -topic ^topic -queueId ^queueId -timestamp ^timestamp
    both: code 1
lock:
  - variants: complete -body.onlyThisBroker ^body.onlyThisBroker no-zeros quoted
    both: "code 0: granted 1; held 1"
  - variants: -body.consumerGroup
    both: code 1
  - variants: ^body.consumerGroup
    "4.9": "code 0: granted 1; held 1"
    "5.5": code 1
  - variants: -body.mqSet.brokerName -body.mqSet.topic
    both: "code 0: granted 1"
  - variants: ^body.mqSet.brokerName ^body.mqSet.topic
    "4.9": "code 0: granted 1; held 1"
    "5.5": "code 0: granted 1"
  - variants: -body.mqSet.queueId
    both: "code 0: granted 0; held 0"
  - variants: ^body.mqSet.queueId
    "4.9": "code 0: granted 1; held 1"
    "5.5": "code 0: granted 0; held 0"
  - variants: -body.mqSet
    both: code 0
  - variants: ^body.mqSet PascalCase UPPERCASE lowercase snake_case
    "4.9": "code 0: granted 1; held 1"
    "5.5": code 0
unlock:
  - variants: complete -body.onlyThisBroker ^body.onlyThisBroker no-zeros quoted
    both: "code 0: released 1"
  - variants: -body.clientId -body.mqSet.brokerName -body.mqSet.topic -body.mqSet
    both: code 0
  - variants: ^body.clientId ^body.mqSet.brokerName ^body.mqSet.topic ^body.mqSet
    "4.9": "code 0: released 1"
    "5.5": code 0
  - variants: -body.consumerGroup
    both: code 1
  - variants: ^body.consumerGroup PascalCase UPPERCASE lowercase snake_case
    "4.9": "code 0: released 1"
    "5.5": code 1
  - variants: -body.mqSet.queueId
    both: "code 0: released 0"
  - variants: ^body.mqSet.queueId
    "4.9": "code 0: released 1"
    "5.5": "code 0: released 0"
send-back:
  - variants: complete -originMsgId ^originMsgId -originTopic ^originTopic -unitMode ^unitMode -maxReconsumeTimes ^maxReconsumeTimes -bname
      ^bname unquoted
    both: "code 0: a1 in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: -offset ^offset -group ^group -delayLevel ^delayLevel no-zeros
    both: code 1
send-back at the limit:
  - variants: complete -frame.flag ^frame.flag -frame.language ^frame.language -frame.serializeTypeCurrentRPC ^frame.serializeTypeCurrentRPC
      -originMsgId ^originMsgId -unitMode ^unitMode -bname ^bname unquoted
    both: "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: ^frame.code
    "4.9": "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
    "5.5": code 3
  - variants: -frame.extFields -offset ^offset -group ^group -delayLevel ^delayLevel no-zeros
    both: code 1
  - variants: ^frame.extFields -originTopic ^originTopic
    "4.9": "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
    "5.5": code 1
  - variants: -frame.opaque
    both: "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1; other opaque"
  - variants: ^frame.opaque
    "4.9": "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
    "5.5": "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1; other opaque"
  - variants: -frame.version -maxReconsumeTimes ^maxReconsumeTimes
    both: "code 0: a1 in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
  - variants: ^frame.version
    "4.9": "code 0: a1 in %DLQ%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
    "5.5": "code 0: a1 in %RETRY%X/0 id=sent tag=TagA keys=k1+k2 color=red origin=X flag=7 retries=1"
create topic:
  - variants: complete -defaultTopic ^defaultTopic -topicSysFlag ^topicSysFlag -order ^order -attributes ^attributes -force ^force no-zeros unquoted
    both: "code 0: read=3 write=3 perm=6"
  - variants: -topic ^topic -readQueueNums ^readQueueNums -writeQueueNums ^writeQueueNums -perm ^perm -topicFilterType ^topicFilterType
    both: code 1
