import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** Sends a random body of --size bytes in a transaction that a check commits, and receives it. */
public final class Large {
  public static void main(String[] args) {
    Sdk.run(args, () -> {
      byte[] body = new byte[Sdk.number("size", 1)];
      new Random(1).nextBytes(body);
      ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(Sdk.endpoints()).enableSsl(false)
          .setRequestTimeout(Duration.ofSeconds(30)).build();
      Producer producer = Sdk.PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(Sdk.topic())
          .setTransactionChecker(view -> Arrays.equals(Sdk.body(view), body) ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK)
          .build();
      producer.send(Sdk.PROVIDER.newMessageBuilder().setTopic(Sdk.topic()).setBody(body).build(), producer.beginTransaction());
      SimpleConsumer consumer = Sdk.PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(Sdk.group())
          .setAwaitDuration(Duration.ofSeconds(2)).setSubscriptionExpressions(Map.of(Sdk.topic(), FilterExpression.SUB_ALL)).build();
      List<Boolean> equal = Sdk.list();
      Sdk.receiveUntil(consumer, () -> !equal.isEmpty(), view -> equal.add(Arrays.equals(Sdk.body(view), body)));
      return Map.of("equal", equal);
    });
  }
}
