import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.producer.Producer;

/** A flood from the official gRPC SDK. Its address is the endpoints. */
public class GrpcFlood extends Flood {
  private final ClientServiceProvider provider = ClientServiceProvider.loadService();
  private final Producer[] producers = new Producer[PRODUCERS];

  public static void main(String[] args) throws Exception {
    haltOnFailure();
    GrpcFlood flood = new GrpcFlood();
    ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).build();
    for (int i = 0; i < PRODUCERS; i++)
      flood.producers[i] = flood.provider.newProducerBuilder().setClientConfiguration(configuration)
          .setTopics(args[1]).setMaxAttempts(1).build();
    flood.run(args);
  }

  CompletableFuture<?> send(int producer, String topic, byte[] body) {
    return producers[producer].sendAsync(provider.newMessageBuilder().setTopic(topic).setBody(body).build());
  }
}
