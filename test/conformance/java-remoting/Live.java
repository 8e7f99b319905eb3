import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Applications that run throughout a migration. live-migration/applications.ts describes the output.
 * The clients have their default settings, unless the argument gives a route interval in ms.
 * Input lines: "send" starts the producers, "stop" stops them, and "monthly" starts or stops that group.
 */
public class Live {
  static final int KEYS = 7, PAUSE_MS = 200;
  static final String USER = System.getenv("APP_USER");
  static final RPCHook HOOK =
      USER == null ? null : new AclClientRPCHook(new SessionCredentials(USER, System.getenv("APP_PASSWORD")));
  static final List<Thread> senders = new ArrayList<>();
  static int intervalMs;
  static volatile boolean isStopped;

  interface Send {
    void send(Message message, int n) throws Exception;
  }

  public static void main(String[] args) throws Exception {
    if (args.length > 0) {
      intervalMs = Integer.parseInt(args[0]);
      System.setProperty("rocketmq.client.rebalance.waitInterval", args[0]);
    }
    startConsumers();
    prepareProducers();
    DefaultMQPushConsumer monthly = null;
    System.out.println("STARTED");
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
      String line = input.nextLine();
      if (line.equals("send")) senders.forEach(Thread::start);
      else if (line.equals("stop")) {
        isStopped = true;
        for (Thread sender : senders) sender.join();
      } else if (monthly == null) monthly = concurrent("monthly", false);
      else {
        monthly.shutdown();
        monthly = null;
      }
      System.out.println("DONE " + line);
    }
  }

  static void startConsumers() throws Exception {
    for (int member = 0; member < 2; member++) {
      concurrent("billing", false);
      orderly("ledger", "ordered");
    }
    orderly("audit", "shared");
    concurrent("cache", true);
    DefaultLitePullConsumer lite = configured(new DefaultLitePullConsumer("batch", HOOK));
    lite.subscribe("plain", "*");
    lite.start();
    new Thread(() -> {
      while (true) lite.poll().forEach(message -> got("batch", message));
    }).start();
  }

  static void prepareProducers() throws Exception {
    DefaultMQProducer producer = started(new DefaultMQProducer("senders", HOOK));
    DefaultMQProducer second = started(new DefaultMQProducer("second", HOOK));
    TransactionMQProducer dealer = new TransactionMQProducer("dealers", HOOK);
    dealer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object n) {
        return (int) n % 5 == 0 ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    started(dealer);
    MessageQueueSelector byKey = (queues, message, n) -> queues.get((int) n % KEYS % queues.size());
    sender("sync", "plain", (message, n) -> producer.send(message));
    sender("oneway", "plain", (message, n) -> producer.sendOneway(message));
    sender("delayed", "plain", (message, n) -> {
      message.setDelayTimeLevel(2);
      producer.send(message);
    });
    sender("transactional", "plain", (message, n) -> dealer.sendMessageInTransaction(message, n));
    sender("ordered", "ordered", (message, n) -> producer.send(message, byKey, n));
    sender("shared", "shared", (message, n) -> (n % 2 == 0 ? producer : second).send(message, byKey, n));
  }

  /** Repeats a send that fails, so that the numbers of a key stay in order. */
  static void sender(String stream, String topic, Send send) {
    senders.add(new Thread(() -> {
      for (int n = 0; !isStopped; pause(PAUSE_MS)) {
        try {
          send.send(new Message(topic, (stream + " " + n).getBytes()), n);
          print("SENT " + stream + " " + n++);
        } catch (Exception failure) {
          print("REFUSED " + stream + " " + n + " " + String.valueOf(failure).replace('\n', ' '));
        }
      }
    }));
  }

  static DefaultMQPushConsumer concurrent(String group, boolean isBroadcasting) throws Exception {
    DefaultMQPushConsumer consumer = push(group, "plain");
    if (isBroadcasting) setBroadcasting(consumer);
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      MessageExt message = messages.get(0);
      boolean fails = group.equals("billing") && new String(message.getBody()).matches("sync \\d*[05]7");
      if (fails && message.getReconsumeTimes() == 0) {
        if (intervalMs > 0) context.setDelayLevelWhenNextConsume(1);
        return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      }
      got(group, message);
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    return consumer;
  }

  /** The package of the enum differs between the releases. */
  static void setBroadcasting(DefaultMQPushConsumer consumer) {
    consumer.setMessageModel(named(consumer.getMessageModel(), "BROADCASTING"));
  }

  static <T extends Enum<T>> T named(T other, String name) {
    return Enum.valueOf(other.getDeclaringClass(), name);
  }

  /** Stays behind, and further at the old brokers, so that newer messages could overtake. */
  static void orderly(String group, String topic) throws Exception {
    DefaultMQPushConsumer consumer = push(group, topic);
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      boolean isOld = messages.get(0).getBrokerName().startsWith("broker-");
      pause(messages.get(0).getBornTimestamp() + (isOld ? 3_000 : 1_500) - System.currentTimeMillis());
      got(group, messages.get(0));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
  }

  static DefaultMQPushConsumer push(String group, String topic) throws Exception {
    var consumer = configured(new DefaultMQPushConsumer(group, HOOK, new AllocateMessageQueueAveragely()));
    consumer.subscribe(topic, "*");
    return consumer;
  }

  static DefaultMQProducer started(DefaultMQProducer producer) throws Exception {
    configured(producer).start();
    return producer;
  }

  static <T extends ClientConfig> T configured(T client) {
    if (intervalMs == 0) return client;
    client.setPollNameServerInterval(intervalMs);
    client.setHeartbeatBrokerInterval(intervalMs);
    client.setPersistConsumerOffsetInterval(intervalMs);
    return Run.withLongTimeouts(client);
  }

  static void got(String group, MessageExt message) {
    print("GOT " + new String(message.getBody()) + " " + group);
  }

  static void print(String line) {
    System.out.println(System.currentTimeMillis() + " " + line);
  }

  static void pause(long ms) {
    try {
      Thread.sleep(Math.max(0, ms));
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
