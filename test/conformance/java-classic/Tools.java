import java.io.*;
import java.util.regex.Pattern;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** Commands of mqadmin beside a producer and a consumer, and what each has to print: the same for RaftMQ and RocketMQ. */
public class Tools {
  static final PrintStream OUT = System.out;
  static final int TRIES = 10;

  public static void main(String[] args) {
    try {
      play("tools" + System.currentTimeMillis());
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
    String t = " -t " + name, g = " -g " + name, c = " -c " + broker.getCluster(), b = " -b " + broker.getBrokerAddrs().get(0L);
    expect("clusterList", "broker-a +0 .*true");
    expect("brokerStatus" + b, "putTps +: \\d");
    expect("getBrokerConfig" + b, "brokerName += +broker-a");
    expect("updateBrokerConfig -k fileReservedTime -v 99" + b, "success");
    expect("getBrokerConfig" + b, "fileReservedTime += +99");
    expect("haStatus" + b, "#InSyncSlaveNum\\s+2");
    expect("getNamesrvConfig", "listenPort += +\\d+");
    expect("updateTopic -r 2 -w 2" + t + c, "success");
    expect("topicList", name);
    expect("topicRoute" + t, "\"writeQueueNums\":2");
    expect("topicClusterList" + t, broker.getCluster());
    expect("allocateMQ -i one,two" + t, "\"two\":\\[[^\\]]*\"queueId\":[01]");
    expect("updateSubGroup -r 5" + g + c, "success");
    expect("getConsumerConfig" + g, "retryMaxTimes *= +5");
    expect("sendMessage -p hello -b broker-a -i 1" + t, "broker-a +1 +SEND_OK");

    Run run = new Run(name);
    DefaultMQProducer producer = new DefaultMQProducer(name, true, null);
    producer.start();
    SendResult sent = producer.send(run.message(7), (queues, message, key) -> queues.get(0), 0, 30_000);
    DefaultMQPushConsumer consumer = run.consumer();
    run.consume(consumer, one -> true);
    run.expect(n -> n == 7);
    expect("topicStatus" + t, "broker-a +0 +0 +1 +20\\d\\d");
    expect("consumerProgress" + g, name + " +broker-a +0 +1 +1 +0 ");
    expect("consumerConnection" + g, "JAVA.*A \\|\\| B.*CONSUME_PASSIVELY.*CLUSTERING");
    expect("consumerStatus -i " + consumer.buildMQClientId() + g, "#Consumer Offset#.*" + name);
    expect("producerConnection" + g + t, "127.0.0.1:\\d+ +JAVA");
    expect("producer" + b, "producer group \\(" + name);
    expect("statsAll" + t, name + " +" + name + " +[01] ");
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
    consumer.shutdown();
    expect("updateTopicPerm -p 4" + t + c, "from 6 to 4");
    expect("deleteSubGroup" + g + c, "success");
    expect("deleteTopic" + t + c, "from NameServer success");
  }

  /** Tries again for a while: clients commit, and brokers register, in their own time. */
  static void expect(String command, String pattern) throws Exception {
    for (int tries = 1; ; tries++) {
      ByteArrayOutputStream bytes = new ByteArrayOutputStream();
      System.setOut(new PrintStream(bytes, true));
      System.setErr(System.out);
      MQAdminStartup.main0((command + " -n " + System.getenv("NAMESRV_ADDR")).split(" "), null);
      String printed = bytes.toString();
      boolean fits = !printed.contains("\tat ") && Pattern.compile(pattern, Pattern.DOTALL).matcher(printed).find();
      if (fits || tries == TRIES) {
        OUT.println((fits ? "OK " : "FAILED ") + command + "\n" + printed);
        return;
      }
      Thread.sleep(2_000);
    }
  }
}
