import java.util.concurrent.atomic.LongAdder;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Reads the queues of a topic over and over, and keeps saying how many messages it has got. RocketMQ's benchmark has no
 * program whose pulls can be given a size. Arguments: NameServer, topic, messages a pull, threads a queue.
 */
@SuppressWarnings("deprecation")
public class Pulls {
  public static void main(String[] args) throws Exception {
    // As the programs of that benchmark do.
    System.getProperties().putIfAbsent("rocketmq.serialize.type", "ROCKETMQ");
    DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("pulls");
    consumer.setNamesrvAddr(args[0]);
    consumer.start();
    int size = Integer.parseInt(args[2]);
    LongAdder got = new LongAdder();
    for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(args[1])) {
      for (int i = 0; i < Integer.parseInt(args[3]); i++) {
        long from = i * consumer.maxOffset(queue) / Integer.parseInt(args[3]);
        new Thread(() -> {
          try {
            for (long offset = from; ; ) {
              PullResult result = consumer.pull(queue, "*", offset, size);
              if (result.getMsgFoundList() != null) got.add(result.getMsgFoundList().size());
              offset = result.getNextBeginOffset() < result.getMaxOffset() ? result.getNextBeginOffset() : 0;
            }
          } catch (Exception error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
          }
        }).start();
      }
    }
    for (; ; Thread.sleep(50)) System.out.println("pulled " + got.sum());
  }
}
