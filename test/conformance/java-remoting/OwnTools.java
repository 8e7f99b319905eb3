import java.util.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * Runs the mqadmin commands whose output cannot be compared with that of RocketMQ's default setup:
 * those for lite and static topics, resets in a row, and those that do not apply to RaftMQ.
 * mqadmin.test.ts prepares the lite topics. The argument is the client id of their consumer.
 */
public class OwnTools {
  public static void main(String[] args) {
    Mqadmin.OUT.println("COMMANDS " + Mqadmin.commands());
    Mqadmin.playAndHalt(() -> play(args[0]));
  }

  static void play(String clientId) throws Exception {
    DefaultMQAdminExt admin = new DefaultMQAdminExt(30_000);
    admin.start();
    var broker = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a");
    String master = broker.getBrokerAddrs().get(0L), namesrv = System.getenv("NAMESRV_ADDR").split(";")[0];
    String c = " -c " + broker.getCluster(), b = " -b " + master, p = " -p sessions";

    expect("updateSubGroup -g archive --attributes +lite.bind.topic=sessions,+lite.sub.wildcard=true" + c, "success");
    expect("getConsumerConfig -g archive", "lite.sub.wildcard=true");
    expect("getBrokerLiteInfo -d" + c, "RaftMQ +1000000 +3 +2 .*\"sessions\":4320.*\"sessions\":\\[(?=.*\"archive\")(?=.*\"chat\")");
    expect("getParentTopicInfo" + p, "broker-a +4320 +3 +3 +\\[(archive, chat|chat, archive)\\]");
    expect("getLiteTopicInfo -l alice -s" + p, "broker-a +0 +3 +20\\d\\d.* true +2 (?=.*\\*@archive)(?=.*@chat)");
    expect("getLiteClientInfo -g chat -s -c " + clientId + p, "broker-a +2 +20\\d\\d(?=.*\\$alice)(?=.*\\$bob)");
    expect("getLiteGroupInfo -g chat" + p, "Total Lag Count: 3\\s.*1 +alice +2 +20.*2 +bob +1 +20");
    expect("getLiteGroupInfo -g chat -l alice" + p, "broker-a +3 +1 +2 ");
    expect("getLiteGroupInfo -g archive" + p, "Total Lag Count: 5\\s");
    expect("triggerLiteDispatch -g chat" + p, "broker-a +dispatched");

    expect("updateStaticTopic -t fixed -qn 4" + c, "^(?!.*Exception)");
    expect("topicRoute -t fixed", "\"writeQueueNums\":4");
    expect("queryMsgByKey -t fixed -k A -p T", "CODE: 208");

    // Each of these resets follows another one, after which the broker trusts no unknown client.
    String queue = " -g replay -t fixed -q 0" + b, progress = "consumerProgress -g replay -t fixed";
    for (int i = 0; i < 3; i++) expect("sendMessage -t fixed -p hello -b broker-a -i 0", "SEND_OK");
    for (String group : List.of("replay", "copy")) expect("updateSubGroup -g " + group + c, "success");
    expect("resetOffsetByTime -g replay -t fixed -s 0", "broker-a +0 +0");
    expect("resetOffsetByTime -s 0 -o 2" + queue, "offset to 2");
    expect(progress, "fixed +broker-a +0 +3 +2 ");
    expect("resetOffsetByTime -s 0 -o 1" + queue, "offset to 1");
    expect(progress, "fixed +broker-a +0 +3 +1 ");
    expect("resetOffsetByTime -s now" + queue, "offset to 3");
    expect(progress, "fixed +broker-a +0 +3 +3 ");
    expect("resetOffsetByTime -g copy -t fixed -s 0", "broker-a +0 +0");
    expect("cloneGroupOffset -s replay -d copy -t fixed", "CODE: 1 .*raftmq consumer reset --group copy .* --to 3");

    String controller = " -a " + master;
    refused("getControllerMetaData -a " + namesrv, "no controller.*raftmq raft status");
    refused("getSyncStateSet -b broker-a" + controller, "no controller.*raftmq raft status");
    refused("electMaster -b 1 -bn broker-a" + c + controller, "no controller.*raftmq raft transfer");
    refused("cleanBrokerMetadata -bn broker-a" + c + controller, "no controller.*raftmq raft remove");
    refused("getControllerConfig" + controller, "no controller.*raftmq broker --help");
    refused("updateControllerConfig -k key -v value" + controller, "no controller.*raftmq broker --help");
    refused("getBrokerEpoch -b broker-a", "no controller.*raftmq raft status");
    refused("resetMasterFlushOffset -o 0" + b, "no master flush offset.*raftmq raft status");
    refused("addBroker -b broker.conf -c " + master, "no broker container.*mqbroker");
    refused("removeBroker -b DefaultCluster:broker-a:0 -c " + master, "no broker container.*raftmq raft remove");
    refused("getColdDataFlowCtrInfo" + b, "cold data.*raftmq quota set");
    refused("updateColdDataFlowCtrGroupConfig -g chat -v 1" + b, "cold data.*raftmq quota set");
    refused("removeColdDataFlowCtrGroupConfig -g chat" + b, "cold data.*raftmq quota set");
    refused("setCommitLogReadAheadMode -m 1" + b, "no read-ahead mode.*slaveReadEnable");
    refused("switchTimerEngine -e R" + b, "one engine.*raftmq delayed list");
    refused("exportPopRecord" + b, "POP leases.*raftmq consumer in-flight");
    refused("rocksDBConfigToJson" + c, "not in RocksDB.*exportMetadata");
    refused("checkRocksdbCqWriteProgress" + c, "no ConsumeQueue in RocksDB.*raftmq raft status");

    // These end inside the tool, so a broker cannot add a reason.
    failsInTool("remappingStaticTopic -t fixed" + c, "Mapping info should not be null");
    failsInTool("exportMetadataInRocksDB -t topics -p missing", "RocksDB path is invalid");
    failsInTool("dumpCompactionLog -f missing", "file missing not exist");
  }

  static void expect(String command, String pattern) throws Exception {
    Mqadmin.step(command, pattern, 1, () -> Mqadmin.run(command, null));
  }

  static void refused(String command, String reason) throws Exception {
    expect(command, "CODE: 3 +DESC: request type \\d+ not supported. RaftMQ [^\\n]*" + reason);
  }

  static void failsInTool(String command, String pattern) throws Exception {
    Mqadmin.step(command, pattern, 1, () -> Mqadmin.run(command, null).replace("\tat ", "at "));
  }
}
