import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import java.util.concurrent.*;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Remoting clients 4.9 or 5 with default settings. test/soak/client-events/application.ts has the commands. */
public class Application {
  private static final SessionCredentials USER = new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY"));
  private static final AclClientRPCHook SIGNER = new AclClientRPCHook(USER);
  private static final Map<String, DefaultMQProducer> PRODUCERS = new ConcurrentHashMap<>();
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
          System.out.println("failed " + words.get(0) + " " + error.toString().replace('\n', ' '));
        }
      });
    }
    Runtime.getRuntime().halt(0);
  }

  private static void run(String command, String name, List<String> rest) throws Exception {
    if (command.equals("password")) USER.setSecretKey(name);
    else if (command.equals("producer")) startProducer(name, rest.get(0));
    else if (command.equals("send")) send(new Message(name, rest.get(1).getBytes()), rest.get(0), Integer.parseInt(rest.get(2)));
    else if (rest.get(0).equals("lite-pull")) startLitePull(name, rest.get(1));
    else startPush(name, rest.get(0), rest.subList(1, rest.size()));
  }

  private static void startProducer(String topic, String kind) throws Exception {
    DefaultMQProducer producer = List.of("transactional", "checked").contains(kind) ? transactional(topic) : new DefaultMQProducer(topic, SIGNER);
    producer.start();
    PRODUCERS.put(topic, producer);
  }

  private static DefaultMQProducer transactional(String group) {
    TransactionMQProducer producer = new TransactionMQProducer(group, SIGNER);
    producer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object state) {
        return (LocalTransactionState) state;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    return producer;
  }

  private static void send(Message message, String kind, int key) throws Exception {
    DefaultMQProducer producer = PRODUCERS.get(message.getTopic());
    if (kind.equals("delayed")) message.setDelayTimeLevel(2);
    SendResult result;
    if (kind.equals("ordered")) result = producer.send(message, (queues, one, unused) -> queues.get(key % queues.size()), null);
    else if (kind.equals("transactional")) result = producer.sendMessageInTransaction(message, LocalTransactionState.COMMIT_MESSAGE);
    else if (kind.equals("checked")) result = producer.sendMessageInTransaction(message, LocalTransactionState.UNKNOW);
    else result = producer.send(message);
    if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(result.getSendStatus().name());
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  private static void startPush(String group, String mode, List<String> topics) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, SIGNER, new AllocateMessageQueueAveragely());
    for (String topic : topics) consumer.subscribe(topic, "*");
    // Release 4.9 lacks the first method, and has the enum of the second in another package.
    if (mode.equals("pop")) DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
    if (mode.equals("broadcasting")) {
      Class model = DefaultMQPushConsumer.class.getMethod("getMessageModel").getReturnType();
      DefaultMQPushConsumer.class.getMethod("setMessageModel", model).invoke(consumer, Enum.valueOf(model, "BROADCASTING"));
      // Without a name, the broadcasting consumers of one process share their connections and routes.
      consumer.setInstanceName(group);
    }
    if (mode.equals("orderly")) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> received(group, messages, ConsumeOrderlyStatus.SUCCESS));
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> received(group, messages, ConsumeConcurrentlyStatus.CONSUME_SUCCESS));
    }
    try {
      consumer.start();
    } catch (Exception error) {
      consumer.shutdown();
      throw error;
    }
  }

  private static void startLitePull(String group, String topic) throws Exception {
    DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(group, SIGNER);
    consumer.subscribe(topic, "*");
    try {
      consumer.start();
    } catch (Exception error) {
      consumer.shutdown();
      throw error;
    }
    THREADS.execute(() -> {
      while (true) received(group, consumer.poll(), null);
    });
  }

  private static <T> T received(String group, List<MessageExt> messages, T status) {
    for (MessageExt one : messages) System.out.println("received " + group + " " + new String(one.getBody()));
    return status;
  }
}
