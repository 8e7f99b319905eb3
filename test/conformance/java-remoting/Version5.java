import java.util.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.compression.CompressionType;
import org.apache.rocketmq.common.message.*;

/** All of version 4, and what came later. */
public class Version5 {
  public static void main(String[] args) throws Exception {
    Map<String, Run.Scenario> all = Version4.scenarios();
    all.put("timer-and-recall", Version5::timer);
    all.put("pop", Version5::pop);
    for (CompressionType type : List.of(CompressionType.LZ4, CompressionType.ZSTD)) {
      all.put("compressed-" + type, run -> {
        run.producer.setCompressType(type);
        Version4.compressed(run);
      });
    }
    Run.all(all);
  }

  static void timer(Run run) throws Exception {
    run.consume();
    run.steps(n -> {
      Message message = run.message(n);
      if (n % 3 == 0) message.setDelayTimeSec(5);
      else if (n % 3 == 1) message.setDelayTimeMs(5_000);
      else message.setDeliverTimeMs(System.currentTimeMillis() + 5_000);
      SendResult sent = run.producer.send(message);
      if (n == 7) Run.check(run.producer.recallMessage(run.name, sent.getRecallHandle()).equals(sent.getMsgId()), "it is recalled");
    });
    run.expect(n -> n != 7);
    run.each("it has waited", one -> one.getStoreTimestamp() >= (Run.number(one) % 3 == 2 ? one.getDeliverTimeMs() : one.getBornTimestamp() + 4_900));
  }

  static void pop(Run run) throws Exception {
    DefaultMQPushConsumer consumer = run.consumer();
    consumer.setClientRebalance(false);
    run.consume(consumer, one -> Run.number(one) != 25 || one.getReconsumeTimes() > 0);
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> true);
    run.each("it was popped", one -> one.getProperty("POP_CK") != null);
  }
}
