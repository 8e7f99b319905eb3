import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** Arguments: TOPIC SIZE. Sends a random body with large properties, and consumes it at the second attempt. */
public final class Large {
  public static void main(String[] args) throws Exception {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    byte[] body = new byte[Integer.parseInt(args[1])];
    new Random(1).nextBytes(body);
    DefaultMQProducer producer = new DefaultMQProducer("large");
    producer.setMaxMessageSize(body.length);
    producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
    producer.setSendMsgTimeout(60_000);
    producer.start();
    Message message = new Message(args[0], body);
    message.putUserProperty("padding", "x".repeat(31_000));
    producer.send(message);

    CountDownLatch retried = new CountDownLatch(1);
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(args[0]);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(args[0], "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      if (messages.get(0).getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      if (Arrays.equals(messages.get(0).getBody(), body)) retried.countDown();
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    System.out.println("retried " + retried.await(90, TimeUnit.SECONDS));
    System.exit(0);
  }
}
