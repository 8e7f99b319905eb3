import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * The clients of consume-modes.test.ts. The arguments are a user, a password and a namespace. Each
 * line of input is "NUMBER COMMAND NAME=VALUE ...", and gets the response "DONE NUMBER RESULT" or
 * "FAILED NUMBER ERROR". A listener fails for bodies that start with "bad", and prints
 * "GOT MEMBER TOPIC BODY RECONSUME_TIMES MODE TAG KEYS".
 */
public class Modes {
  static final Map<String, DefaultMQPushConsumer> members = new ConcurrentHashMap<>();
  static RPCHook hook;
  static String namespace;
  static DefaultMQProducer producer;

  public static void main(String[] args) throws Exception {
    hook = new AclClientRPCHook(new SessionCredentials(args[0], args[1]));
    namespace = args[2];
    producer = Run.withLongTimeouts(new DefaultMQProducer("senders", hook, true, null));
    producer.setNamespace(namespace);
    producer.start();
    ExecutorService threads = Executors.newFixedThreadPool(4);
    for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
      String[] words = input.nextLine().split(" ");
      Map<String, String> options = new HashMap<>();
      for (int i = 2; i < words.length; i++) options.put(words[i].split("=")[0], words[i].split("=", 2)[1]);
      threads.execute(() -> {
        try {
          System.out.println("DONE " + words[0] + " " + run(words[1], options));
        } catch (Throwable failure) {
          System.out.println("FAILED " + words[0] + " " + failure);
        }
      });
    }
    Runtime.getRuntime().halt(0);
  }

  static String run(String command, Map<String, String> options) throws Exception {
    switch (command) {
      case "start":
        start(options);
        return "";
      case "stop":
        members.remove(options.get("member")).shutdown();
        return "";
      case "limit":
        members.get(options.get("member")).setMaxReconsumeTimes(Integer.parseInt(options.get("limit")));
        return "";
      case "commit":
        readAndCommit(options.get("name"), Long.parseLong(options.get("offset")));
        return "";
      case "delay":
        Message message = new Message(options.get("topic"), new byte[1]);
        message.setDelayTimeSec(3_600);
        SendResult sent = producer.send(message);
        return sent.getMsgId() + " " + sent.getRecallHandle();
      case "recall":
        return producer.recallMessage(options.get("topic"), options.get("handle"));
      default:
        throw new IllegalArgumentException(command);
    }
  }

  /** Commits without a pull, and waits for the response. The group and the topic have one name. */
  static void readAndCommit(String name, long offset) throws Exception {
    DefaultMQPullConsumer consumer = Run.withLongTimeouts(new DefaultMQPullConsumer(name, hook));
    consumer.start();
    try {
      MessageQueue queue = new MessageQueue(name, "broker-a", 0);
      consumer.fetchConsumeOffset(queue, true);
      consumer.getOffsetStore().updateConsumeOffsetToBroker(queue, offset, false);
    } finally {
      consumer.shutdown();
    }
  }

  static void start(Map<String, String> options) throws Exception {
    String member = options.get("member");
    DefaultMQPushConsumer consumer = Run.withLongTimeouts(new DefaultMQPushConsumer(options.get("group"), hook, new AllocateMessageQueueAveragely()));
    if (!options.containsKey("withoutNamespace")) consumer.setNamespace(namespace);
    consumer.setInstanceName(options.get("instance"));
    consumer.setClientRebalance(Boolean.parseBoolean(options.get("clientRebalance")));
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    // The default of a minute would be the wait for each acknowledgment that a restart loses.
    consumer.setPopInvisibleTime(15_000);
    if (options.containsKey("limit")) consumer.setMaxReconsumeTimes(Integer.parseInt(options.get("limit")));
    if (options.containsKey("hangs")) {
      consumer.setConsumeThreadMin(1);
      consumer.setConsumeThreadMax(1);
    }
    consumer.subscribe(options.get("topic"), options.getOrDefault("tags", "*"));
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> consume(member, options, messages.get(0))
        ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
    consumer.start();
    members.put(member, consumer);
  }

  static boolean consume(String member, Map<String, String> options, MessageExt message) {
    String body = new String(message.getBody());
    String mode = message.getProperty("POP_CK") == null ? "PULL" : "POP";
    System.out.println(String.join(" ", "GOT", member, message.getTopic(), body, "" + message.getReconsumeTimes(), mode, message.getTags(), message.getKeys()));
    // A shutdown interrupts the listener, which must not count as a failure.
    if (options.containsKey("hangs")) new Semaphore(0).acquireUninterruptibly();
    try {
      if (options.containsKey("forwardTo")) {
        message.setTopic(options.get("forwardTo"));
        producer.send(message);
      }
    } catch (Exception failure) {
      return false;
    }
    return !body.startsWith("bad");
  }
}
