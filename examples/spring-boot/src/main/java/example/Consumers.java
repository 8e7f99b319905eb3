package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.springframework.stereotype.Component;

/** One listener for each consumer group. */
class Consumers {
  // region consumer
  /** A listener uses TLS only if its own annotation says so. */
  static final String TLS = "${rocketmq.consumer.tls-enable:false}";

  @Component
  @RocketMQMessageListener(
      consumerGroup = "${warehouse.group:warehouse}", // A canary overrides the property.
      topic = "orders",
      selectorExpression = "placed",
      tlsEnable = TLS,
      maxReconsumeTimes = 2, // Three attempts in total.
      delayLevelWhenNextConsume = 1) // Level 1 is one second.
  static class Warehouse implements RocketMQListener<MessageExt> {
    @Override
    public void onMessage(MessageExt message) {
      String id = new String(message.getBody(), UTF_8);
      if (!reserveStock(id, message.getReconsumeTimes() + 1)) {
        throw new IllegalStateException("out of stock"); // An exception causes a retry.
      }
    }
  }
  // endregion

  /** Fails once for order-2, order-12 and so on, and always for order-3, order-13 and so on. */
  static boolean reserveStock(String id, int attempt) {
    boolean fails = id.endsWith("3") || (id.endsWith("2") && attempt == 1);
    System.out.println(
        "[warehouse] " + id + (fails ? " failed" : " reserved") + ", attempt " + attempt);
    return !fails;
  }

  // region ordered-consumer
  @Component
  @RocketMQMessageListener(
      consumerGroup = "tracking",
      topic = "order-status",
      consumeMode = ConsumeMode.ORDERLY,
      tlsEnable = TLS)
  static class Tracking implements RocketMQListener<String> {
    @Override
    public void onMessage(String event) {
      System.out.println("[tracking] " + event);
    }
  }
  // endregion

  @Component
  @RocketMQMessageListener(consumerGroup = "reminders", topic = "order-reminders", tlsEnable = TLS)
  static class Reminders implements RocketMQListener<String> {
    @Override
    public void onMessage(String id) {
      System.out.println("[reminders] " + id + " is due");
    }
  }

  @Component
  @RocketMQMessageListener(consumerGroup = "accounting", topic = "payments", tlsEnable = TLS)
  static class Accounting implements RocketMQListener<String> {
    @Override
    public void onMessage(String id) {
      System.out.println("[accounting] " + id + " is paid");
    }
  }

  // region dead-letters
  @Component
  @RocketMQMessageListener(consumerGroup = "support", topic = "%DLQ%warehouse", tlsEnable = TLS)
  static class Support implements RocketMQListener<String> {
    @Override
    public void onMessage(String id) {
      System.out.println("[support] " + id + " is a dead letter");
    }
  }
  // endregion
}
