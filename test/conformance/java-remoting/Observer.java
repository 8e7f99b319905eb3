import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * The remoting side of message-properties.ts. Sends one message of each kind, fails every delivery,
 * sends the dead letters of one group again, and prints each message as a consumer sees it.
 */
public class Observer {
  static final Map<String, String> TYPES = Map.of("normal", "NORMAL", "delayed", "DELAY", "transactional", "TRANSACTION", "ordered", "FIFO");
  static final List<String> GROUPS = List.of("push", "orderly", "pop", "simple");
  static final TransactionMQProducer producer = new TransactionMQProducer("observer");

  public static void main(String[] args) throws Exception {
    DefaultMQAdminExt admin = Run.withLongTimeouts(new DefaultMQAdminExt(30_000));
    admin.start();
    Run.until("a broker", () -> admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a").getBrokerAddrs().containsKey(0L));
    String broker = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a").getBrokerAddrs().get(0L);
    Map<String, String> topics = new HashMap<>(TYPES);
    topics.put("copies", "NORMAL");
    for (String name : topics.keySet()) {
      TopicConfig topic = new TopicConfig(name, 1, 1, 6);
      topic.setAttributes(new HashMap<>(Map.of("+message.type", topics.get(name))));
      admin.createAndUpdateTopicConfig(broker, topic);
      Run.until("a route", () -> admin.examineTopicRouteInfo(name) != null);
    }
    for (String name : List.of("push", "orderly", "pop", "simple", "letters", "pull")) {
      SubscriptionGroupConfig group = new SubscriptionGroupConfig();
      group.setGroupName(name);
      group.setRetryMaxTimes(1);
      admin.createAndUpdateSubscriptionGroupConfig(broker, group);
    }
    for (String topic : TYPES.keySet()) admin.setMessageRequestMode(broker, topic, "pop", MessageRequestMode.POP, 1, 30_000);
    for (String group : List.of("push", "orderly", "pop")) consume(group);
    System.out.println("READY");
    new Scanner(System.in).nextLine();
    send();
    pull();
  }

  static Message message(String topic, String kind) {
    Message message = new Message(topic, "tag", "key", kind.getBytes(StandardCharsets.UTF_8));
    message.putUserProperty("own", "value");
    return message;
  }

  static void send() throws Exception {
    producer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        boolean isChecked = new String(message.getBody()).contains("checked");
        return isChecked ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    Run.withLongTimeouts(producer).start();
    Message level = message("delayed", "remoting-level"), timer = message("delayed", "remoting-timer");
    level.setDelayTimeLevel(2);
    timer.setDeliverTimeMs(System.currentTimeMillis() + 3_000);
    for (Message one : List.of(timer, level, message("normal", "remoting-single"), message("ordered", "remoting-ordered")))
      sent(one, producer.send(one));
    Message batched = message("normal", "remoting-batch");
    sent(batched, producer.send(List.of(batched)));
    for (String kind : List.of("remoting-committed", "remoting-checked")) {
      Message one = message("transactional", kind);
      sent(one, producer.sendMessageInTransaction(one, null));
    }
  }

  static void sent(Message message, SendResult result) {
    System.out.println("SENT " + new String(message.getBody()) + " " + result.getMsgId());
  }

  static void consume(String group) throws Exception {
    DefaultMQPushConsumer consumer = Run.withLongTimeouts(new DefaultMQPushConsumer(group));
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setPollNameServerInterval(1_000);
    consumer.setMaxReconsumeTimes(1);
    consumer.setClientRebalance(!group.equals("pop"));
    for (String topic : TYPES.keySet()) consumer.subscribe(topic, "*");
    if (group.equals("orderly")) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
        seen(group, messages.get(0));
        return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
      });
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
        seen(group, messages.get(0));
        context.setDelayLevelWhenNextConsume(1);
        return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      });
    }
    consumer.start();
  }

  /** Reads the dead letters and their copies until the program is killed. */
  @SuppressWarnings("deprecation")
  static void pull() throws Exception {
    DefaultMQPullConsumer consumer = Run.withLongTimeouts(new DefaultMQPullConsumer("pull"));
    consumer.start();
    Map<String, String> stages = new HashMap<>(Map.of("copies", "copy"));
    for (String group : GROUPS) stages.put("%DLQ%" + group, "dead-letter-of-" + group);
    for (Map<String, Long> offsets = new HashMap<>(); ; Thread.sleep(500)) {
      for (String topic : stages.keySet()) {
        PullResult result;
        try {
          MessageQueue queue = consumer.fetchSubscribeMessageQueues(topic).iterator().next();
          result = consumer.pull(queue, "*", offsets.getOrDefault(topic, 0L), 32);
        } catch (Exception notCreatedYet) {
          continue;
        }
        if (result.getPullStatus() != PullStatus.FOUND) continue;
        offsets.put(topic, result.getNextBeginOffset());
        for (MessageExt one : result.getMsgFoundList()) {
          print("pull", stages.get(topic), one);
          if (!topic.equals("%DLQ%push")) continue;
          one.setTopic("copies");
          producer.send(one);
        }
      }
    }
  }

  static void seen(String group, MessageExt one) {
    print(group, one.getReconsumeTimes() == 0 ? "first" : "retry", one);
  }

  static void print(String consumer, String stage, MessageExt one) {
    Map<String, String> fields = new TreeMap<>(one.getProperties());
    fields.putAll(Map.of("topic", one.getTopic(), "msgId", one.getMsgId(), "reconsumeTimes", "" + one.getReconsumeTimes(),
        "transactionId", "" + one.getTransactionId()));
    StringJoiner line = new StringJoiner("\t").add("SEEN").add(consumer).add(stage).add(new String(one.getBody()));
    fields.forEach((name, value) -> line.add(name + "=" + value));
    System.out.println(line);
  }
}
