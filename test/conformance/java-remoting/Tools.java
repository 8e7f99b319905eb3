import java.io.*;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * Runs mqadmin commands beside a producer and a consumer, and checks the output of each against a
 * pattern that holds for both RaftMQ and RocketMQ. Prints "OK title" or "FAILED title", then the
 * output.
 */
public class Tools {
  static final PrintStream OUT = System.out;
  static final int TRIES = 60;

  public static void main(String[] args) {
    try {
      play("tools");
      OUT.println("DONE");
    } catch (Throwable failure) {
      failure.printStackTrace(OUT);
    }
    Runtime.getRuntime().halt(0);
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
    expect("updateTopicPerm -p 4" + t + c, "from 6 to 4");
    expect("deleteSubGroup" + g + c, "success");
    expect("deleteTopic" + t + c, "from NameServer success");
  }

  static void expect(String command, String pattern) throws Exception {
    step(command, pattern, () -> {
      ByteArrayOutputStream bytes = new ByteArrayOutputStream();
      System.setOut(new PrintStream(bytes, true));
      System.setErr(System.out);
      Thread thread = new Thread(() -> MQAdminStartup.main0((command + " -n " + System.getenv("NAMESRV_ADDR")).split(" "), null));
      thread.start();
      // clusterRT goes on for ever.
      while (thread.isAlive() && !(command.startsWith("clusterRT") && bytes.toString().matches("(?s).*\\n.*\\n"))) thread.join(50);
      String printed = bytes.toString();
      thread.interrupt();
      thread.join();
      return printed;
    });
  }

  /** Looks at what a command has done. */
  static void check(String claim, Callable<Object> look, String pattern) throws Exception {
    step("then " + claim, pattern, () -> {
      try {
        return String.valueOf(look.call());
      } catch (Exception failure) {
        return failure.getMessage().split("  ")[0];
      }
    });
  }

  /** Retries for a while, because offset commits and broker registrations are asynchronous. */
  static void step(String title, String pattern, Callable<String> take) throws Exception {
    for (int tries = 1; ; tries++) {
      String printed = take.call();
      boolean fits = !printed.contains("\tat ") && Pattern.compile(pattern, Pattern.DOTALL).matcher(printed).find();
      if (fits || tries == TRIES) {
        OUT.println((fits ? "OK " : "FAILED ") + title + "\n" + printed);
        return;
      }
      Thread.sleep(1_000);
    }
  }
}
