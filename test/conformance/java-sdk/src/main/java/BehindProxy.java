import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

/**
 * Applications behind Apache's proxy that run throughout a migration, with default settings. The
 * argument is the proxy's address. Input and output are those of java-remoting/Live.java.
 */
public class BehindProxy {
  static final int KEYS = 7, PAUSE_MS = 400;
  static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
  static final List<Thread> senders = new ArrayList<>();
  static ClientConfiguration config;
  static volatile boolean isStopped;

  interface Send {
    void send(MessageBuilder message, int n) throws Exception;
  }

  public static void main(String[] args) throws Exception {
    config = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).build();
    push("v5-push", "v5-normal", "v5-delay", "v5-transaction");
    push("v5-orderly", "v5-fifo");
    simple();
    Producer producer = PROVIDER.newProducerBuilder()
        .setClientConfiguration(config)
        .setTopics("v5-normal", "v5-delay", "v5-transaction", "v5-fifo")
        .setTransactionChecker(message -> TransactionResolution.COMMIT)
        .build();
    sender("v5-normal", (message, n) -> producer.send(message.build()));
    sender("v5-fifo", (message, n) -> producer.send(message.setMessageGroup("key" + n % KEYS).build()));
    sender("v5-delay", (message, n) ->
        producer.send(message.setDeliveryTimestamp(System.currentTimeMillis() + 5_000).build()));
    sender("v5-transaction", (message, n) -> {
      org.apache.rocketmq.client.apis.producer.Transaction transaction = producer.beginTransaction();
      producer.send(message.build(), transaction);
      if (n % 5 != 0) transaction.commit();
    });
    System.out.println("STARTED");
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
      String line = input.nextLine();
      isStopped = line.equals("stop");
      for (Thread sender : senders) {
        if (isStopped) sender.join();
        else sender.start();
      }
      System.out.println("DONE " + line);
    }
  }

  static void sender(String topic, Send send) {
    senders.add(new Thread(() -> {
      for (int n = 0; !isStopped; pause()) {
        try {
          send.send(PROVIDER.newMessageBuilder().setTopic(topic).setBody((topic + " " + n).getBytes()), n);
          print("SENT " + topic + " " + n++);
        } catch (Exception failure) {
          print("REFUSED " + topic + " " + n + " " + String.valueOf(failure).replace('\n', ' '));
        }
      }
    }));
  }

  static void push(String group, String... topics) throws Exception {
    Map<String, FilterExpression> filters = new HashMap<>();
    for (String topic : topics) filters.put(topic, FilterExpression.SUB_ALL);
    PROVIDER.newPushConsumerBuilder()
        .setClientConfiguration(config)
        .setConsumerGroup(group)
        .setSubscriptionExpressions(filters)
        .setMessageListener(message -> {
          String body = bodyOf(message);
          if (body.matches("v5-normal \\d*[05]7") && message.getDeliveryAttempt() == 1) return ConsumeResult.FAILURE;
          print("GOT " + body + " " + group);
          return ConsumeResult.SUCCESS;
        })
        .build();
  }

  /** Counts a message only if it can be acknowledged, for every third one after an extension. */
  static void simple() throws Exception {
    SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
        .setClientConfiguration(config)
        .setConsumerGroup("v5-simple")
        .setAwaitDuration(Duration.ofSeconds(5))
        .setSubscriptionExpressions(Map.of("v5-normal", FilterExpression.SUB_ALL))
        .build();
    new Thread(() -> {
      for (int count = 0; ; ) {
        try {
          for (MessageView message : consumer.receive(32, Duration.ofSeconds(15))) {
            if (count++ % 3 == 0) consumer.changeInvisibleDuration(message, Duration.ofSeconds(15));
            consumer.ack(message);
            print("GOT " + bodyOf(message) + " v5-simple");
          }
        } catch (Exception failure) {
          System.out.println("v5-simple: " + String.valueOf(failure).replace('\n', ' '));
          pause();
        }
      }
    }).start();
  }

  static String bodyOf(MessageView message) {
    return StandardCharsets.UTF_8.decode(message.getBody()).toString();
  }

  static void print(String line) {
    System.out.println(System.currentTimeMillis() + " " + line);
  }

  static void pause() {
    try {
      Thread.sleep(PAUSE_MS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }
}
