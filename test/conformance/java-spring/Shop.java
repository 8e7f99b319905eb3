import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.spring.annotation.*;
import org.apache.rocketmq.spring.core.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Configuration;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.GenericMessage;
import org.springframework.stereotype.Component;

/** An application of rocketmq-spring: its template, and each kind of listener. */
@Configuration
@EnableAutoConfiguration
public class Shop {
  static final String TLS = "${rocketmq.consumer.tls-enable:false}";
  static final BlockingQueue<String> got = new LinkedBlockingQueue<>();

  @Component
  @RocketMQMessageListener(topic = "news", consumerGroup = "news", selectorExpression = "A", delayLevelWhenNextConsume = 1, tlsEnable = TLS)
  public static class News implements RocketMQListener<String> {
    private volatile boolean hasFailed;

    public void onMessage(String text) {
      if (text.equals("retried") && (hasFailed = !hasFailed)) throw new IllegalStateException("on purpose");
      got.add(text);
    }
  }

  @Component
  @RocketMQMessageListener(topic = "steps", consumerGroup = "steps", consumeMode = ConsumeMode.ORDERLY, tlsEnable = TLS)
  public static class Steps implements RocketMQListener<String> {
    public void onMessage(String text) {
      got.add(text);
    }
  }

  @Component
  @RocketMQMessageListener(topic = "questions", consumerGroup = "questions", tlsEnable = TLS)
  public static class Replies implements RocketMQReplyListener<String, String> {
    public String onMessage(String text) {
      return "reply to " + text;
    }
  }

  @RocketMQTransactionListener
  public static class Payments implements RocketMQLocalTransactionListener {
    public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object state) {
      return (RocketMQLocalTransactionState) state;
    }

    public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
      return RocketMQLocalTransactionState.COMMIT;
    }
  }

  public static void main(String[] args) {
    try {
      play(SpringApplication.run(Shop.class, args).getBean(RocketMQTemplate.class));
      System.out.println("DONE");
    } catch (Throwable failure) {
      failure.printStackTrace();
    }
    Runtime.getRuntime().halt(0);
  }

  static void play(RocketMQTemplate template) throws Exception {
    template.syncSend("news:B", "filtered");
    template.convertAndSend("news:A", Map.of("price", 3));
    expect("{\"price\":3}");
    template.sendOneWay("news:A", "one-way");
    expect("one-way");
    template.syncSend("news:A", Collections.nCopies(2, new GenericMessage<>("batch")));
    expect("batch", "batch");
    template.syncSendDelayTimeSeconds("news:A", "later", 5);
    template.syncSend("news:A", "sooner");
    expect("sooner", "later");
    template.syncSend("news:A", "retried");
    expect("retried");
    for (String step : List.of("made", "paid", "shipped")) template.syncSendOrderly("steps", step, "order-1");
    expect("made", "paid", "shipped");
    // With a callback: rocketmq-client 5.3.2 ends a request that blocks as soon as it is sent.
    template.sendAndReceive("questions", "this", new RocketMQLocalRequestCallback<String>() {
      public void onSuccess(String reply) {
        got.add(reply);
      }

      public void onException(Throwable failure) {
        got.add(failure.toString());
      }
    }, 30_000);
    expect("reply to this");
    for (var state : RocketMQLocalTransactionState.values()) template.sendMessageInTransaction("news:A", new GenericMessage<>(state.name()), state);
    expect("COMMIT", "UNKNOWN");
    template.syncSend("shelf", "pulled");
    got.addAll(template.receive(String.class, 60_000));
    expect("pulled");
  }

  static void expect(String... texts) throws Exception {
    for (String text : texts) {
      String next = got.poll(90, TimeUnit.SECONDS);
      if (!text.equals(next)) throw new AssertionError(next + " came in the place of " + text);
    }
    System.out.println("OK " + String.join(", ", texts));
  }
}
