import io.nats.client.Connection;
import io.nats.client.ConsumeOptions;
import io.nats.client.JetStream;
import io.nats.client.Options;
import io.nats.client.api.AckPolicy;
import io.nats.client.api.ConsumerConfiguration;
import io.nats.client.api.StreamConfiguration;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntConsumer;

/** A stream of three replicas in files, and a durable consumer. The client is connected to the leader of the stream. */
public class Nats extends Load {
  private Connection connection;
  private JetStream stream;

  public static void main(String[] args) throws Exception {
    Nats load = new Nats();
    load.connect(args[0]);
    load.serve();
  }

  private void connect(String address) throws Exception {
    if (connection != null) connection.close();
    connection = io.nats.client.Nats.connect(Options.builder().server(address).maxMessagesInOutgoingQueue(20_000).build());
    stream = connection.jetStream();
  }

  void createTopic(String topic) throws Exception {
    var wanted = StreamConfiguration.builder().name(topic).subjects(topic).replicas(3).build();
    // Servers are named by their ports.
    connect("127.0.0.1:" + connection.jetStreamManagement().addStream(wanted).getClusterInfo().getLeader());
  }

  CompletableFuture<?> send(String topic, byte[] body, int count) {
    CompletableFuture<?>[] all = new CompletableFuture<?>[count];
    for (int i = 0; i < count; i++) all[i] = stream.publishAsync(topic, body);
    return CompletableFuture.allOf(all);
  }

  AutoCloseable read(String topic, IntConsumer got) throws Exception {
    var wanted = ConsumerConfiguration.builder().durable(topic).ackPolicy(AckPolicy.Explicit).maxAckPending(1024).build();
    return connection.getStreamContext(topic).createOrUpdateConsumer(wanted)
        .consume(ConsumeOptions.builder().batchSize(1024).build(), message -> {
          message.ack();
          got.accept(1);
        });
  }
}
