import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Drives RocketMQ's Java remoting client for remoting-sdk.ts. The argument lists the NameServers.
 * ACCESS_KEY and SECRET_KEY hold the credentials, if there are any.
 *
 * <p>Each input line is a request id and a command. The response is "ok ID VALUE" or "error ID
 * TEXT". A delivery is "got MEMBER OFFSET ATTEMPT FAILED BODY". Bodies are in Base64.
 */
public class RemotingClient {
  static final int TIMEOUT_MS = 10_000;
  static final boolean IS_TUNED = Boolean.getBoolean("chaos.tuned");
  static final Map<String, DefaultMQPushConsumer> members = new ConcurrentHashMap<>();
  static final RPCHook signer = System.getenv("ACCESS_KEY") == null
      ? null
      : new AclClientRPCHook(new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
  static final DefaultMQProducer producer = new DefaultMQProducer("chaos", signer);
  static String nameServers;

  public static void main(String[] args) throws Exception {
    nameServers = args[0];
    configure(producer, "producer");
    if (IS_TUNED) producer.setSendMsgTimeout(TIMEOUT_MS);
    // About a third of the bodies are compressed.
    producer.setCompressMsgBodyOverHowmuch(230);
    producer.start();
    ExecutorService threads = Executors.newCachedThreadPool();
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
      String[] words = input.nextLine().split(" ");
      threads.execute(() -> {
        try {
          System.out.println("ok " + words[0] + " " + execute(words));
        } catch (Throwable failure) {
          System.out.println("error " + words[0] + " " + failure.toString().replace('\n', ' '));
        }
      });
    }
    Runtime.getRuntime().halt(0);
  }

  /** Each client gets its own connections, as if it ran in its own process. */
  static void configure(ClientConfig client, String name) {
    client.setNamesrvAddr(nameServers);
    client.setInstanceName(name);
    if (!IS_TUNED) return;
    client.setPollNameServerInterval(1_000);
    client.setMqClientApiTimeout(TIMEOUT_MS);
  }

  static long execute(String[] words) throws Exception {
    switch (words[1]) {
      case "route":
        return producer.fetchPublishMessageQueues(words[2]).size();
      case "send":
        return send(new Message(words[2], Base64.getDecoder().decode(words[4])), words[3]);
      case "join":
        join(words[2], words[3], words[4], Boolean.parseBoolean(words[5]));
        return 0;
      case "leave":
        members.remove(words[2]).shutdown();
        return 0;
      default:
        throw new IllegalArgumentException("unknown command " + words[1]);
    }
  }

  /** A key selects the queue. Without a key, the client selects one and retries failed sends. */
  static long send(Message message, String key) throws Exception {
    MessageQueueSelector byKey =
        (queues, one, argument) -> queues.get(Math.floorMod(key.hashCode(), queues.size()));
    SendResult result = key.isEmpty() ? producer.send(message) : producer.send(message, byKey, key);
    if (result.getSendStatus() != SendStatus.SEND_OK) throw new Exception(result.toString());
    return result.getQueueOffset();
  }

  static void join(String member, String topic, String group, boolean isOrderly) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer, new AllocateMessageQueueAveragely());
    configure(consumer, "member-" + member);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setAwaitTerminationMillisWhenShutdown(TIMEOUT_MS);
    consumer.setMaxReconsumeTimes(1_000);
    consumer.setSuspendCurrentQueueTimeMillis(50);
    consumer.setConsumeThreadMin(4);
    consumer.subscribe(topic, "*");
    if (isOrderly) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) ->
          consume(member, messages.get(0))
              ? ConsumeOrderlyStatus.SUCCESS
              : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
          consume(member, messages.get(0))
              ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
              : ConsumeConcurrentlyStatus.RECONSUME_LATER);
    }
    try {
      consumer.start();
    } catch (Exception failure) {
      consumer.shutdown();
      throw failure;
    }
    members.put(member, consumer);
  }

  /** Fails the first attempt of one message in ten. */
  static boolean consume(String member, MessageExt message) {
    // If a send-back fails, the client sends a copy to the retry topic. When it has to repeat that
    // send, the copy loses its count. It is still a retry, with an offset of the retry topic.
    boolean isRetry = message.getProperty("RETRY_TOPIC") != null;
    int attempt = Math.max(message.getReconsumeTimes() + 1, isRetry ? 2 : 1);
    boolean failed = attempt == 1 && Math.floorMod(Arrays.hashCode(message.getBody()), 101) < 10;
    String body = Base64.getEncoder().encodeToString(message.getBody());
    long offset = message.getQueueOffset();
    System.out.println("got " + member + " " + offset + " " + attempt + " " + failed + " " + body);
    return !failed;
  }
}
