import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.SessionCredentials;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

/** Clients of the SDK with default settings. test/soak/client-events/application.ts has the commands. */
public class Application {
  private static volatile String password = System.getenv("SECRET_KEY");
  private static final ClientConfiguration CONFIGURATION = ClientConfiguration.newBuilder()
      .setEndpoints(System.getenv("ENDPOINTS"))
      .setCredentialProvider(() -> new SessionCredentials(System.getenv("ACCESS_KEY"), password))
      .build();
  private static final Map<String, Producer> PRODUCERS = new ConcurrentHashMap<>();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  public static void main(String[] args) throws Exception {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      List<String> words = List.of(line.split(" "));
      THREADS.execute(() -> {
        try {
          run(words.get(1), words.get(2), words.subList(3, words.size()));
          System.out.println("ok " + words.get(0));
        } catch (Exception error) {
          report("failed " + words.get(0), error);
        }
      });
    }
    Runtime.getRuntime().halt(0);
  }

  private static void run(String command, String name, List<String> rest) throws Exception {
    if (command.equals("password")) password = name;
    else if (command.equals("producer")) startProducer(name);
    else if (command.equals("send")) send(name, rest.get(0), rest.get(1), rest.get(2));
    else startConsumer(name, rest.get(0), rest.subList(1, rest.size()));
  }

  private static void startProducer(String topic) throws Exception {
    PRODUCERS.put(topic, Sdk.PROVIDER.newProducerBuilder().setClientConfiguration(CONFIGURATION).setTopics(topic)
        .setTransactionChecker(view -> TransactionResolution.COMMIT).build());
  }

  private static void send(String topic, String kind, String body, String key) throws Exception {
    Producer producer = PRODUCERS.get(topic);
    MessageBuilder message = Sdk.PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes());
    if (kind.equals("ordered")) message.setMessageGroup(key);
    if (kind.equals("delayed")) message.setDeliveryTimestamp(System.currentTimeMillis() + 5_000);
    if (kind.equals("transactional")) {
      var transaction = producer.beginTransaction();
      producer.send(message.build(), transaction);
      transaction.commit();
    } else {
      producer.send(message.build());
    }
  }

  private static void startConsumer(String group, String mode, List<String> topics) throws Exception {
    Map<String, FilterExpression> all = topics.stream().collect(Collectors.toMap(topic -> topic, topic -> FilterExpression.SUB_ALL));
    if (mode.equals("simple")) {
      SimpleConsumer consumer = Sdk.PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(CONFIGURATION).setConsumerGroup(group)
          .setSubscriptionExpressions(all).setAwaitDuration(Duration.ofSeconds(1)).build();
      THREADS.submit(() -> poll(group, consumer));
    } else {
      Sdk.PROVIDER.newPushConsumerBuilder().setClientConfiguration(CONFIGURATION).setConsumerGroup(group)
          .setSubscriptionExpressions(all).setMessageListener(view -> received(group, view)).build();
    }
  }

  private static Void poll(String group, SimpleConsumer consumer) throws InterruptedException {
    while (true) {
      try {
        List<MessageView> views = consumer.receive(32, Duration.ofSeconds(10));
        for (MessageView view : views) received(group, view);
        for (MessageView view : views) consumer.ack(view);
      } catch (Exception error) {
        report("error " + group, error);
        Thread.sleep(100);
      }
    }
  }

  private static ConsumeResult received(String group, MessageView view) {
    System.out.println("received " + group + " " + StandardCharsets.UTF_8.decode(view.getBody()));
    return ConsumeResult.SUCCESS;
  }

  private static void report(String start, Exception error) {
    System.out.println(start + " " + error.toString().replace('\n', ' '));
  }
}
