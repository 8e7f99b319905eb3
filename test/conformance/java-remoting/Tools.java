import com.alibaba.fastjson2.*;
import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.monitor.*;

/**
 * Runs mqadmin commands beside a producer and a consumer, and checks the output of each against a
 * pattern that holds for both RaftMQ and RocketMQ. Mqadmin.java prints the steps.
 */
public class Tools {
  /** Steps are repeated for a while, because offset commits and broker registrations are asynchronous. */
  static final int TRIES = 120;

  public static void main(String[] args) {
    Mqadmin.playAndHalt(() -> play("tools"));
  }

  static void play(String name) throws Exception {
    DefaultMQAdminExt admin = new DefaultMQAdminExt(30_000);
    admin.start();
    var broker = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a");
    String master = broker.getBrokerAddrs().get(0L);
    String t = " -t " + name, g = " -g " + name, c = " -c " + broker.getCluster(), b = " -b " + master;
    expect("clusterList", "broker-a +0 .*true.*broker-a.*broker-a");
    expect("updateBrokerConfig -k fileReservedTime -v 99" + b, "success");
    expect("getBrokerConfig" + b, "fileReservedTime += +99");
    expect("haStatus" + b, "#InSyncSlaveNum\\s+2");
    expect("updateNamesrvConfig -k orderMessageEnable -v true", "success");
    expect("getNamesrvConfig", "orderMessageEnable += +true");
    expect("updateKvConfig -s space -k key -v value", "success");
    check("the value is kept", () -> admin.getKVConfig("space", "key") + " " + admin.getKVListByNamespace("space").getTable(), "value .key=value");
    expect("deleteKvConfig -s space -k key", "success");
    check("the value is gone", () -> admin.getKVConfig("space", "key"), "CODE: 22");
    expect("updateTopic -r 2 -w 2" + t + c, "success");
    expect("topicList", name);
    expect("topicRoute" + t, "\"writeQueueNums\":2");
    expect("topicClusterList" + t, broker.getCluster());
    expect("allocateMQ -i one,two" + t, "\"two\":\\[[^\\]]*\"queueId\":[01]");
    expect("updateSubGroup -r 5" + g + c, "success");
    expect("getConsumerConfig" + g, "retryMaxTimes *= +5");
    expect("updateOrderConf -m put -v broker-a:1" + t, "success");
    expect("updateOrderConf -m get" + t, "broker-a:1");
    check("the route has the order", () -> admin.examineTopicRouteInfo(name).getOrderTopicConf(), "broker-a:1");
    expect("updateOrderConf -m delete" + t, "success");
    check("the route has no order", () -> admin.examineTopicRouteInfo(name).getOrderTopicConf(), "null");
    Callable<Object> permission = () -> admin.examineTopicRouteInfo(name).getQueueDatas().get(0).getPerm();
    expect("wipeWritePerm -b broker-a", "OK, [1-9]");
    check("the route is for reading", permission, "4");
    expect("addWritePerm -b broker-a", "OK, [1-9]");
    check("the route is for writing again", permission, "6");
    expect("sendMessage -p hello -b broker-a -i 1" + t, "broker-a +1 +SEND_OK");

    Run run = new Run(name);
    DefaultMQProducer producer = Run.withLongTimeouts(new DefaultMQProducer(name, true, null));
    producer.start();
    SendResult sent = producer.send(run.message(7), (queues, message, key) -> queues.get(0), 0, 30_000);
    DefaultMQPushConsumer consumer = run.consumer();
    // RocketMQ makes the retry topic only now.
    consumer.setPollNameServerInterval(1_000);
    run.consume(consumer, one -> true);
    run.expect(n -> n == 7);
    expect("statsAll" + t, name + " +" + name + " +0( +0\\.(?!00)\\d\\d){2} +2 +1\\s");
    expect("topicStatus" + t, "broker-a +0 +0 +1 +20\\d\\d");
    expect("consumerProgress" + g, "%RETRY%.*" + name + " +broker-a +0 +1 +1 +0 .*Diff Total: 0");
    expect("brokerStatus" + b, "putMessageTimesTotal +: 3\\s.*putTps +: \\d");
    expect("consumerConnection" + g, "JAVA.*A \\|\\| B.*CONSUME_PASSIVELY.*CLUSTERING");
    expect("consumerStatus -i " + consumer.buildMQClientId() + g, "#Consumer Offset#.*" + name);
    expect("producerConnection" + g + t, "127.0.0.1:\\d+ +JAVA");
    expect("producer" + b, "producer group \\(" + name);
    expect("queryMsgById -i " + sent.getOffsetMsgId() + t, "key7.*CONSUMED");
    expect("queryMsgByUniqueKey -i " + sent.getMsgId() + t, "key7");
    expect("queryMsgByKey -k key7" + t, sent.getMsgId() + " +0 +0");
    expect("queryMsgByOffset -b broker-a -i 0 -o 0" + t, "key7");
    expect("queryMsgTraceById -i " + sent.getMsgId(), "Pub +" + name);
    expect("printMsg" + t, "BODY: body7");
    expect("printMsgByQueue -a broker-a -i 0 -p true -d true" + t, "BODY: body7");
    expect("queryCq -q 0 -i 0" + t, "max: 1, min: 0.*idx: 0.*tagsCode=65");
    expect("brokerConsumeStats" + b, name + " +" + name + " +broker-a +0 +1 +1 +0 +20.*Diff Total: 0");
    expect("updateSubGroup -g clone" + c, "success");
    expect("cloneGroupOffset -s tools -d clone" + t, "success");
    check("the clone has the offsets", () -> admin.examineConsumeStats("clone", name).getOffsetTable().get(sent.getMessageQueue()).getConsumerOffset(), "^1$");
    check("a monitor reports the group", () -> monitored(name), "tools 0");
    expect("consumeMessage" + t, "BODY: hello");
    expect("queryMsgById -i " + sent.getOffsetMsgId() + " -d " + consumer.buildMQClientId() + g + t, "CR_SUCCESS");
    run.got.clear();
    expect("resetOffsetByTime -s 0" + g + t, "broker-a +0 +0");
    run.expect(n -> n == 7);
    expect("skipAccumulatedMessage" + g + t, "broker-a +0 +1");
    expect("setConsumeMode -m POP" + g + t + c, "success");
    var api = MQClientManager.getInstance().getOrCreateMQClientInstance(consumer).getMQClientAPIImpl();
    check("the consumer is told to pop", () -> {
      var one = api.queryAssignment(master, name, name, consumer.buildMQClientId(), "AVG", MessageModel.CLUSTERING, 30_000).iterator().next();
      return one.getMode() + " " + one.getMessageQueue();
    }, "POP");
    consumer.shutdown();
    expect("clusterRT -a 5" + c, "broker-a +[\\d.]+ +5 +0 ");
    expect("sendMsgStatus -b broker-a -c 1", "SEND_OK");
    expect("checkMsgSendRT -a 2" + t, "broker-a +0 +true.*broker-a +1 +true");

    Path directory = Files.createTempDirectory(Path.of(System.getProperty("user.home")), "mqadmin-");
    String f = " -f " + directory;
    Files.writeString(directory.resolve("topics"), "[{'topicName':'one','readQueueNums':1,'writeQueueNums':1,'attributes':{'+message.type':'FIFO'}},{'topicName':'two','readQueueNums':3,'writeQueueNums':3}]".replace('\'', '"'));
    Files.writeString(directory.resolve("groups"), "[{'groupName':'one','retryMaxTimes':1},{'groupName':'two','consumeMessageOrderly':true}]".replace('\'', '"'));
    expect("updateTopicList" + f + "/topics" + c, "success");
    expect("updateSubGroupList" + f + "/groups" + c, "success");
    expect("exportMetadata" + f + c, "success");
    check("the export has the lists", () -> List.of(
        exported(directory, "metadata.json", "$.topicConfigTable.one.attributes['message.type']"),
        exported(directory, "metadata.json", "$.topicConfigTable.two.writeQueueNums"),
        exported(directory, "metadata.json", "$.subscriptionGroupTable.one.retryMaxTimes"),
        exported(directory, "metadata.json", "$.subscriptionGroupTable.two.consumeMessageOrderly")), "FIFO, 3, 1, true");
    expect("exportConfigs" + f + c, "success");
    check("the export has the settings", () -> List.of(
        exported(directory, "configs.json", "$.brokerConfigs['broker-a'].fileReservedTime"),
        exported(directory, "configs.json", "$.clusterScale.slaveBrokerSize")), "99, 2");
    expect("exportMetrics" + f + c, "success");
    check("the export has the figures", () -> List.of(
        exported(directory, "metrics.json", "$.evaluateReport['broker-a'].runtimeEnv.cpuNum") != null,
        exported(directory, "metrics.json", "$.totalData.totalOneDayNum.transOneDayInNum")), "true, 0");
    expect("deleteExpiredCommitLog" + c, "success");
    expect("cleanExpiredCQ" + c, "success");
    expect("cleanUnusedTopic" + c, "success");
    expect("updateTopicPerm -p 4" + t + c, "from 6 to 4");
    expect("deleteSubGroup" + g + c, "success");
    expect("deleteTopic" + t + c, "from NameServer success");
    // It keeps running, and reports only to its log file.
    expect("startMonitoring", "^$");
  }

  static void expect(String command, String pattern) throws Exception {
    Mqadmin.step(command, pattern, TRIES, () -> Mqadmin.run(command, null));
  }

  /** Looks at what a command has done. */
  static void check(String claim, Callable<Object> look, String pattern) throws Exception {
    Mqadmin.step("then " + claim, pattern, TRIES, () -> {
      try {
        return String.valueOf(look.call());
      } catch (Exception failure) {
        return failure.getMessage().split("  ")[0];
      }
    });
  }

  /** A value in a file that an export command has written. */
  static Object exported(Path directory, String file, String path) throws IOException {
    return JSONPath.eval(JSON.parse(Files.readString(directory.resolve(file))), path);
  }

  /** One round of what startMonitoring does every minute. Returns the backlog that it reports for the group. */
  static String monitored(String group) throws Exception {
    List<String> reports = new ArrayList<>();
    var monitor = new MonitorService(new MonitorConfig(), new DefaultMonitorListener() {
      @Override
      public void reportUndoneMsgs(UndoneMsgs undone) {
        if (undone.getTopic().equals(group)) reports.add(undone.getConsumerGroup() + " " + undone.getUndoneMsgsTotal());
      }
    }, null);
    monitor.start();
    monitor.doMonitorWork();
    monitor.shutdown();
    return reports.toString();
  }
}
