import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;

/** Sends once and receives once, without retries, and reports each result or error. */
public class Access {
  public static void main(String[] args) {
    Sdk.run(args, () -> Map.of("send", outcome(Access::send), "receive", outcome(Access::receive)));
  }

  static void send() throws Exception {
    Sdk.PROVIDER.newProducerBuilder().setClientConfiguration(Sdk.configuration("")).setTopics(Sdk.topic()).build()
        .send(Sdk.message(Sdk.topic(), "sent").build());
  }

  static void receive() throws Exception {
    SimpleConsumer consumer = Sdk.PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(Sdk.configuration(""))
        .setConsumerGroup(Sdk.group()).setAwaitDuration(Duration.ofSeconds(1))
        .setSubscriptionExpressions(Map.of(Sdk.topic(), FilterExpression.SUB_ALL)).build();
    while (consumer.receive(1, Duration.ofSeconds(15)).isEmpty()) Thread.sleep(10);
  }

  static String outcome(Sdk.Action action) {
    try {
      action.run();
      return "ok";
    } catch (Exception error) {
      StringBuilder text = new StringBuilder();
      for (Throwable cause = error; cause != null; cause = cause.getCause()) text.append(cause).append("; ");
      return text.toString();
    }
  }
}
