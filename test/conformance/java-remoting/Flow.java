import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Runs a producer and a push consumer with the default settings for each topic, until it is killed:
 * see test/soak/network/flow.ts. The arguments are the milliseconds between the starts of two topics'
 * clients, and the topics. Each line is "TIME_MS EVENT TOPIC BODY BROKER_GROUP".
 */
public class Flow {
  private static final int STARTS_MAX = 5;
  private static final long SEND_INTERVAL_MS = 100;

  public static void main(String[] args) throws Exception {
    AclClientRPCHook user = new AclClientRPCHook(new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY")));
    for (int i = 1; i < args.length; i++, Thread.sleep(Long.parseLong(args[0]))) {
      String topic = args[i];
      consume(topic, user);
      DefaultMQProducer producer = new DefaultMQProducer(topic, user);
      producer.start();
      new Thread(() -> send(producer, topic)).start();
    }
  }

  /** A start fails if a busy JVM takes longer than the default timeout to load its classes. */
  private static void consume(String topic, AclClientRPCHook user) throws Exception {
    for (int attempt = 1; ; attempt++) {
      DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic, user, new AllocateMessageQueueAveragely());
      consumer.subscribe(topic, "*");
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
        for (MessageExt one : messages) print("received", topic, new String(one.getBody()), one.getBrokerName());
        return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
      });
      try {
        consumer.start();
        return;
      } catch (Exception error) {
        if (attempt == STARTS_MAX) throw error;
      }
    }
  }

  private static void send(DefaultMQProducer producer, String topic) {
    for (int n = 0; ; n++) {
      try {
        Thread.sleep(SEND_INTERVAL_MS);
        SendResult result = producer.send(new Message(topic, String.valueOf(n).getBytes()));
        String event = result.getSendStatus() == SendStatus.SEND_OK ? "sent" : "failed";
        print(event, topic, n, result.getMessageQueue().getBrokerName());
      } catch (Exception error) {
        print("failed", topic, n, error.toString().replace('\n', ' '));
      }
    }
  }

  private static void print(String event, String topic, Object body, String detail) {
    System.out.println(System.currentTimeMillis() + " " + event + " " + topic + " " + body + " " + detail);
  }
}
