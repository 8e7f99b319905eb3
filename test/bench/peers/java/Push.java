import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.IntConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * A producer and push consumers of RocketMQ's remoting client, with default settings. A send is done
 * when every consumer group has the message. Arguments: the NameServer; `normal`, `transactional`,
 * `delayed` or `ordered`; the number of consumer groups.
 */
public class Push extends Load implements TransactionListener {
  private static final int SENDING_THREADS = 32;
  /** One second. */
  private static final int DELAY_LEVEL = 1;
  /** A consumer that has missed the new topic finds it with its next route query. */
  private static final int START_SECONDS_MAX = 90;

  private record Delivery(Set<Integer> groups, CompletableFuture<?> done) {}

  private final TransactionMQProducer producer = new TransactionMQProducer("load");
  private final ExecutorService threads = Executors.newFixedThreadPool(SENDING_THREADS);
  private final Map<String, Delivery> deliveries = new ConcurrentHashMap<>();
  private String kind;
  private int groupCount;
  private long sent = 0;

  public static void main(String[] args) throws Exception {
    System.setProperty("rocketmq.namesrv.addr", args[0]);
    Push load = new Push();
    load.kind = args[1];
    load.groupCount = Integer.parseInt(args[2]);
    load.producer.setDefaultTopicQueueNums(QUEUES);
    load.producer.setTransactionListener(load);
    load.producer.start();
    load.serve();
  }

  /** Returns when every consumer group reads every queue. */
  void createTopics() throws Exception {
    String topic = topics.get(0);
    for (int second = 0; !isCreated(topic); second++) {
      if (second == START_SECONDS_MAX) throw new IllegalStateException("the broker takes no message");
      Thread.sleep(1_000);
    }
    for (int group = 0; group < groupCount; group++) subscribe(topic, group);
    CompletableFuture<?>[] probes = new CompletableFuture<?>[8 * QUEUES];
    for (int i = 0; i < probes.length; i++) probes[i] = send(topic, List.of(new byte[1]));
    CompletableFuture.allOf(probes).get(START_SECONDS_MAX, TimeUnit.SECONDS);
  }

  /** The first send creates the topic. It is rejected until the replicas are connected. */
  private boolean isCreated(String topic) {
    try {
      SendStatus status = producer.send(new Message(topic, new byte[1])).getSendStatus();
      return status == SendStatus.SEND_OK && !producer.fetchPublishMessageQueues(topic).isEmpty();
    } catch (Exception error) {
      return false;
    }
  }

  private void subscribe(String topic, int group) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("readers-" + group);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(topic, "*");
    if (kind.equals("ordered")) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
        received(group, messages);
        return ConsumeOrderlyStatus.SUCCESS;
      });
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
        received(group, messages);
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
      });
    }
    consumer.start();
  }

  private void received(int group, List<MessageExt> messages) {
    for (MessageExt message : messages) {
      String key = String.valueOf(message.getKeys());
      Delivery delivery = deliveries.get(key);
      if (delivery == null || !delivery.groups.add(group) || delivery.groups.size() < groupCount) continue;
      deliveries.remove(key);
      delivery.done.complete(null);
    }
  }

  CompletableFuture<?> send(String topic, List<byte[]> bodies) {
    Message message = new Message(topic, null, Long.toString(sent++), bodies.get(0));
    Delivery delivery = new Delivery(ConcurrentHashMap.newKeySet(), new CompletableFuture<>());
    deliveries.put(message.getKeys(), delivery);
    threads.execute(() -> {
      try {
        SendStatus status = sendNow(message).getSendStatus();
        if (status != SendStatus.SEND_OK) throw new IllegalStateException(status.name());
      } catch (Exception error) {
        delivery.done.completeExceptionally(error);
      }
    });
    return delivery.done;
  }

  private SendResult sendNow(Message message) throws Exception {
    if (kind.equals("transactional")) return producer.sendMessageInTransaction(message, null);
    if (kind.equals("ordered")) return producer.send(message, new SelectMessageQueueByHash(), message.getKeys());
    if (kind.equals("delayed")) message.setDelayTimeLevel(DELAY_LEVEL);
    return producer.send(message);
  }

  public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
    return LocalTransactionState.COMMIT_MESSAGE;
  }

  public LocalTransactionState checkLocalTransaction(MessageExt message) {
    return LocalTransactionState.COMMIT_MESSAGE;
  }

  AutoCloseable read(String topic, String group, IntConsumer got) {
    throw new UnsupportedOperationException("the consumers read what is sent");
  }
}
