import java.util.List;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Runs a producer and a push consumer with the default settings for each topic, until it is killed:
 * see test/soak/network/flow.ts. The arguments are the milliseconds between the starts of two topics'
 * clients, those between two sends, and the topics. The topics "ordered", "delayed" and "transactional"
 * get messages of that kind. Each line is "TIME_MS EVENT TOPIC BODY BROKER_GROUP".
 */
public class Flow {
  private static final int STARTS_MAX = 5;

  public static void main(String[] args) throws Exception {
    AclClientRPCHook user = new AclClientRPCHook(new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
    for (int i = 2; i < args.length; i++, Thread.sleep(Long.parseLong(args[0]))) {
      String topic = args[i];
      consume(topic, user);
      if (topic.equals("ordered")) consume(topic, user);
      DefaultMQProducer producer = topic.equals("transactional") ? transactional(topic, user) : new DefaultMQProducer(topic, user);
      producer.start();
      new Thread(() -> sendAll(producer, topic, Long.parseLong(args[1]))).start();
    }
  }

  /** A start fails if a busy JVM takes longer than the default timeout to load its classes. */
  private static void consume(String topic, AclClientRPCHook user) throws Exception {
    for (int attempt = 1; ; attempt++) {
      DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic, user, new AllocateMessageQueueAveragely());
      consumer.subscribe(topic, "*");
      // The producer may send before the consumer has its queues.
      consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
      if (topic.equals("ordered")) {
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> received(messages, ConsumeOrderlyStatus.SUCCESS));
      } else {
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> received(messages, ConsumeConcurrentlyStatus.CONSUME_SUCCESS));
      }
      try {
        consumer.start();
        return;
      } catch (Exception error) {
        if (attempt == STARTS_MAX) throw error;
      }
    }
  }

  private static <T> T received(List<MessageExt> messages, T status) {
    for (MessageExt one : messages) print("received", one.getTopic(), new String(one.getBody()), one.getBrokerName());
    return status;
  }

  /** Commits every message: one in ten only when the broker checks it. */
  private static DefaultMQProducer transactional(String group, AclClientRPCHook user) {
    TransactionMQProducer producer = new TransactionMQProducer(group, user);
    producer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object n) {
        return (int) n % 10 == 0 ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    return producer;
  }

  private static void sendAll(DefaultMQProducer producer, String topic, long intervalMs) {
    long nextMs = 0;
    for (int n = 0; ; n++) {
      try {
        Thread.sleep(Math.max(0, nextMs - System.currentTimeMillis()));
        nextMs = System.currentTimeMillis() + intervalMs;
        SendResult result = send(producer, new Message(topic, String.valueOf(n).getBytes()), n);
        if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(result.getSendStatus().name());
        print("sent", topic, n, result.getMessageQueue().getBrokerName());
      } catch (Exception error) {
        print("failed", topic, n, error.toString().replace('\n', ' '));
        // A later message must not overtake one that may still be stored.
        if (topic.equals("ordered")) n--;
      }
    }
  }

  private static SendResult send(DefaultMQProducer producer, Message message, int n) throws Exception {
    String topic = message.getTopic();
    if (topic.equals("transactional")) return producer.sendMessageInTransaction(message, n);
    if (topic.equals("ordered")) return producer.send(message, (queues, one, key) -> queues.get(n % queues.size()), null);
    if (topic.equals("delayed")) message.setDelayTimeLevel(2);
    return producer.send(message);
  }

  private static void print(String event, String topic, Object body, String detail) {
    System.out.println(System.currentTimeMillis() + " " + event + " " + topic + " " + body + " " + detail);
  }
}
