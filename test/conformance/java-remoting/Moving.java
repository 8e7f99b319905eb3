import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * Applications that run on the old cluster, stop at the first input line, and continue on the
 * cluster in the argument at the second.
 */
public class Moving {
  static final int KEYS = 7, DEAD = 3, RETRIED = 5, BACKLOG = 300;
  static final Run plain = new Run("plain"), ordered = new Run("ordered");
  static final Map<Integer, String> ids = new ConcurrentHashMap<>();
  static int next;

  public static void main(String[] args) {
    try {
      play(System.getenv("NAMESRV_ADDR"), args[0]);
      System.out.println("DONE " + (plain.got.size() + ordered.got.size()) + " messages, each once");
    } catch (Throwable failure) {
      System.out.println("FAILED " + failure);
      failure.printStackTrace();
    }
    Runtime.getRuntime().halt(0);
  }

  static void play(String old, String fresh) throws Exception {
    DefaultMQAdminExt admin = new DefaultMQAdminExt(30_000);
    admin.start();
    for (var broker : admin.examineBrokerClusterInfo().getBrokerAddrTable().values())
      for (Run run : List.of(plain, ordered)) admin.createAndUpdateTopicConfig(broker.selectBrokerAddr(), new TopicConfig(run.name, 3, 3, 6));
    Run.until("routes", () -> admin.examineTopicRouteInfo(ordered.name).getQueueDatas().size() == 2);
    TransactionMQProducer producer = producer(old);
    var consumers = consumers(old);
    send(producer, 50);
    Run.until("a first message", () -> !ordered.got.isEmpty());
    System.out.println("RUNNING");
    for (; System.in.available() == 0; Thread.sleep(50)) send(producer, 1);
    Scanner input = new Scanner(System.in);
    input.nextLine();
    for (var consumer : consumers) consumer.shutdown();
    send(producer, BACKLOG);
    // All three last longer than the idle period that the migration waits for.
    Message level = plain.message(-1), timed = plain.message(-2);
    level.setDelayTimeLevel(5);
    timed.setDelayTimeSec(75);
    producer.send(level);
    producer.send(timed);
    producer.sendMessageInTransaction(plain.message(-3), null);

    input.nextLine();
    producer.shutdown();
    send(producer(fresh), 50);
    consumers(fresh);
    Run.until("all messages", () -> ordered.got.size() >= next && plain.got.size() >= next + 2);
    Thread.sleep(3_000);
    checkDeliveries();
  }

  static void checkDeliveries() {
    List<Integer> numbers = plain.got.stream().map(Run::number).toList();
    for (int n = -3; n < next; n++) Run.check(Collections.frequency(numbers, n) == (n == DEAD ? 0 : 1), "message " + n + " came once");
    plain.each("it is as it was sent", one -> {
      int n = Run.number(one);
      return n < 0 || one.getMsgId().equals(ids.get(n)) && one.getKeys().equals("key" + n) && Arrays.equals(one.getBody(), body(n));
    });
    int[] counts = new int[KEYS];
    ordered.each("it is the next of its key", one -> Run.number(one) / KEYS == counts[Run.number(one) % KEYS]++);
  }

  /** The client compresses every tenth message. */
  static byte[] body(int number) {
    return ("body" + number).repeat(number % 10 == 0 ? 2_000 : 1).getBytes();
  }

  static void send(DefaultMQProducer producer, int count) throws Exception {
    for (int end = next + count; next < end; next++) {
      Message message = plain.message(next);
      message.setBody(body(next));
      ids.put(next, producer.send(message).getMsgId());
      producer.send(ordered.message(next), (queues, one, key) -> queues.get((int) key % queues.size()), next % KEYS);
    }
  }

  static TransactionMQProducer producer(String namesrv) throws Exception {
    TransactionMQProducer producer = new TransactionMQProducer("senders");
    producer.setNamesrvAddr(namesrv);
    Run.withLongTimeouts(producer);
    producer.setTransactionListener(new TransactionListener() {
      int checks;

      public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return LocalTransactionState.UNKNOW;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return ++checks < 2 ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    producer.start();
    return producer;
  }

  static List<DefaultMQPushConsumer> consumers(String namesrv) throws Exception {
    var both = List.of(plain.consumer(), ordered.consumer());
    both.get(0).registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      int n = Run.number(messages.get(0));
      context.setDelayLevelWhenNextConsume(n == DEAD ? -1 : 5);
      if (n == DEAD || n == RETRIED && messages.get(0).getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      plain.got.addAll(messages);
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    both.get(1).registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      ordered.got.addAll(messages);
      return ConsumeOrderlyStatus.SUCCESS;
    });
    for (var consumer : both) {
      consumer.setNamesrvAddr(namesrv);
      consumer.setAwaitTerminationMillisWhenShutdown(5_000);
      consumer.start();
    }
    return both;
  }
}
