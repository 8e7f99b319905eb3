import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/** A flood from the official remoting client. Its address is that of a NameServer. */
public class RemotingFlood extends Flood {
  private final DefaultMQProducer[] producers = new DefaultMQProducer[PRODUCERS];

  public static void main(String[] args) throws Exception {
    haltOnFailure();
    RemotingFlood flood = new RemotingFlood();
    for (int i = 0; i < PRODUCERS; i++) {
      DefaultMQProducer producer = flood.producers[i] = new DefaultMQProducer("flood");
      producer.setNamesrvAddr(args[0]);
      producer.setInstanceName("flood-" + i);
      producer.setRetryTimesWhenSendAsyncFailed(0);
      producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
      producer.start();
    }
    flood.run(args);
  }

  CompletableFuture<?> send(int producer, String topic, byte[] body) throws Exception {
    CompletableFuture<SendResult> result = new CompletableFuture<>();
    producers[producer].send(new Message(topic, body), new SendCallback() {
      public void onSuccess(SendResult sent) {
        result.complete(sent);
      }

      public void onException(Throwable error) {
        result.completeExceptionally(error);
      }
    });
    return result;
  }
}
