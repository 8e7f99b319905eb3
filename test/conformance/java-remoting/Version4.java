import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The scenarios that remoting clients support since release 4. */
public class Version4 {
  public static void main(String[] args) throws Exception {
    Run.all(scenarios());
  }

  static Map<String, Run.Scenario> scenarios() {
    Map<String, Run.Scenario> all = new TreeMap<>();
    all.put("sync", Version4::sync);
    all.put("async-and-one-way", Version4::async);
    all.put("batch", Version4::batch);
    all.put("compressed", Version4::compressed);
    all.put("orderly", Version4::orderly);
    all.put("delay-level", Version4::delayLevel);
    all.put("transaction", Version4::transaction);
    all.put("retry-and-dead-letter", Version4::deadLetter);
    all.put("sql", Version4::sql);
    all.put("broadcast", Version4::broadcast);
    all.put("rebalance", Version4::rebalance);
    all.put("lite-pull", Version4::litePull);
    all.put("request-reply", Version4::requestReply);
    all.put("lite-pull-assign", Version4::assign);
    all.put("reset", Version4::reset);
    all.put("trace", Version4::trace);
    return all;
  }

  static void sync(Run run) throws Exception {
    run.consume();
    Map<Integer, SendResult> sent = new HashMap<>();
    run.steps(n -> {
      Message message = run.message(n);
      message.setFlag(n);
      message.setTags("ABC".substring(n % 3, n % 3 + 1));
      sent.put(n, run.producer.send(message));
    });
    run.expect(n -> n % 3 < 2);
    run.each("it is as it was sent", one -> {
      int n = Run.number(one);
      return one.getFlag() == n && one.getKeys().equals("key" + n) && new String(one.getBody()).equals("body" + n);
    });
    sent.forEach((n, result) -> Run.check(n % 3 == 2 || run.got.stream().anyMatch(one ->
        one.getMsgId().equals(result.getMsgId())
            && ((MessageClientExt) one).getOffsetMsgId().equals(result.getOffsetMsgId())
            && one.getQueueOffset() == result.getQueueOffset()), "it is where its sender was told"));
  }

  static void async(Run run) throws Exception {
    run.consume();
    run.steps(n -> {
      CompletableFuture<SendResult> result = new CompletableFuture<>();
      // One-way messages have no delivery guarantee, so none is in flight when the leader is
      // killed.
      if (n % 4 == 1) run.producer.sendOneway(run.message(n));
      else run.producer.send(run.message(n), new SendCallback() {
        public void onSuccess(SendResult sent) { result.complete(sent); }
        public void onException(Throwable failure) { result.completeExceptionally(failure); }
      });
      if (n % 4 != 1) result.get();
    });
    run.expect(n -> true);
  }

  static void batch(Run run) throws Exception {
    run.consume();
    run.steps(n -> {
      if (n % 10 != 0) return;
      List<Message> batch = new ArrayList<>();
      for (int i = 0; i < 10; i++) batch.add(run.message(n + i));
      Run.check(run.producer.send(batch).getOffsetMsgId().split(",").length == 10, "each has an id");
    });
    run.expect(n -> true);
  }

  static void compressed(Run run) throws Exception {
    byte[] body = "large ".repeat(20_000).getBytes();
    run.consume(run.consumer(), one -> Run.number(one) != 3 || one.getReconsumeTimes() > 0);
    run.steps(n -> {
      Message message = run.message(n);
      message.setBody(body);
      run.producer.send(message);
    });
    run.expect(n -> true);
    run.each("the body is whole", one -> Arrays.equals(one.getBody(), body));
  }

  static void orderly(Run run) throws Exception {
    for (int member = 0; member < 2; member++) {
      DefaultMQPushConsumer consumer = run.consumer();
      consumer.setMaxReconsumeTimes(1);
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
        if (Run.number(messages.get(0)) == 30) return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
        run.got.addAll(messages);
        return ConsumeOrderlyStatus.SUCCESS;
      });
      consumer.start();
    }
    run.steps(n -> run.producer.send(run.message(n), (queues, message, key) -> queues.get(n % 4), n));
    run.expect(n -> n != 30);
    Set<Integer> seen = new HashSet<>(List.of(-4, -3, -2, -1, 30));
    run.each("it comes in its queue, behind the one before", one -> {
      int n = Run.number(one);
      seen.add(n);
      return one.getQueueId() == n % 4 && seen.contains(n - 4);
    });
    Run.check(Run.number(firstDeadLetter(run)) == 30, "what was given up is a dead letter");
  }

  static void delayLevel(Run run) throws Exception {
    run.consume();
    run.steps(n -> {
      Message message = run.message(n);
      message.setDelayTimeLevel(2);
      run.producer.send(message, (queues, one, key) -> queues.get(n % 3), n);
    });
    run.expect(n -> true);
    run.each("it has waited", one -> one.getStoreTimestamp() - one.getBornTimestamp() >= 4_900);
    run.each("it is in its queue", one -> one.getQueueId() == Run.number(one) % 3);
  }

  /** Even numbers commit; half of each kind only when asked. */
  static void transaction(Run run) throws Exception {
    run.consume();
    TransactionMQProducer producer = new TransactionMQProducer(run.name + "-sender");
    producer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return Run.number(message) % 4 < 2 ? decide(message) : LocalTransactionState.UNKNOW;
      }
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return decide(message);
      }
      LocalTransactionState decide(Message message) {
        return Run.number(message) % 2 == 0 ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
      }
    });
    run.start(producer);
    run.steps(n -> producer.sendMessageInTransaction(run.message(n), null));
    run.expect(n -> n % 2 == 0);
    run.each("its id is that of its transaction", one -> one.getMsgId().equals(one.getTransactionId()));
  }

  static void deadLetter(Run run) throws Exception {
    DefaultMQPushConsumer consumer = run.consumer();
    consumer.setMaxReconsumeTimes(1);
    run.consume(consumer, one -> Run.number(one) != 19 && one.getReconsumeTimes() >= Run.number(one) % 2);
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> n != 19);
    run.each("it has its first topic", one -> one.getTopic().equals(run.name));
    Run.check(Run.number(firstDeadLetter(run)) == 19, "what failed twice is a dead letter");
  }

  @SuppressWarnings("deprecation")
  static MessageExt firstDeadLetter(Run run) throws Exception {
    DefaultMQPullConsumer reader = Run.withLongTimeouts(new DefaultMQPullConsumer(run.name + "-reader"));
    reader.start();
    List<MessageExt> letters = new ArrayList<>();
    Run.until("a dead letter", () -> {
      MessageQueue queue = reader.fetchSubscribeMessageQueues("%DLQ%" + run.name).iterator().next();
      return letters.addAll(reader.pull(queue, "*", reader.minOffset(queue), 1).getMsgFoundList());
    });
    return letters.get(0);
  }

  static void sql(Run run) throws Exception {
    DefaultMQPushConsumer consumer = run.consumer();
    consumer.subscribe(run.name, MessageSelector.bySql("TAGS = 'A' AND n NOT BETWEEN 10 AND 29"));
    run.consume(consumer, one -> true);
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> n < 10 || n > 29);
  }

  static void broadcast(Run run) throws Exception {
    Run other = new Run(run.name);
    for (Run member : List.of(run, other)) {
      DefaultMQPushConsumer consumer = member.consumer();
      consumer.setInstanceName(UUID.randomUUID().toString());
      // The package of this type differs between the versions.
      consumer.setMessageModel(Enum.valueOf(consumer.getMessageModel().getDeclaringClass(), "BROADCASTING"));
      member.consume(consumer, one -> true);
    }
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> true);
    other.expect(n -> true);
  }

  @SuppressWarnings("deprecation")
  static void rebalance(Run run) throws Exception {
    List<DefaultMQPushConsumer> members = List.of(run.consumer(), run.consumer());
    for (DefaultMQPushConsumer member : members) run.consume(member, one -> true);
    for (DefaultMQPushConsumer member : members) {
      Set<MessageQueue> own = member.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable().keySet();
      Run.until("two queues each", () -> own.stream().filter(queue -> queue.getTopic().equals(run.name)).count() == 2);
    }
    run.steps(n -> {
      if (n == 30) members.get(0).shutdown();
      run.producer.send(run.message(n));
    });
    run.expect(n -> true);
  }

  static void litePull(Run run) throws Exception {
    DefaultLitePullConsumer consumer = Run.withLongTimeouts(new DefaultLitePullConsumer(run.name));
    consumer.subscribe(run.name, "A");
    consumer.start();
    new Thread(() -> { while (true) run.got.addAll(consumer.poll(100)); }).start();
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> true);
    run.got.clear();
    for (MessageQueue queue : consumer.fetchMessageQueues(run.name)) consumer.seek(queue, consumer.offsetForTimestamp(queue, 0L));
    run.expect(n -> true);
  }

  static void assign(Run run) throws Exception {
    DefaultLitePullConsumer consumer = Run.withLongTimeouts(new DefaultLitePullConsumer(run.name));
    consumer.start();
    MessageQueue queue = run.producer.fetchPublishMessageQueues(run.name).get(1);
    consumer.assign(List.of(queue));
    new Thread(() -> {
      while (true) for (MessageExt one : consumer.poll(100)) if (one.getTags().equals("A")) run.got.add(one);
    }).start();
    run.steps(n -> run.producer.send(run.message(n), (queues, message, key) -> queues.get(n % 2), n));
    run.expect(n -> n % 2 == 1);
    Run.until("its commit", () -> consumer.committed(queue) >= Run.COUNT / 2);
  }

  /** Resets the offsets of a running consumer, which then receives everything again. */
  static void reset(Run run) throws Exception {
    run.consume();
    run.steps(n -> run.producer.send(run.message(n)));
    run.expect(n -> true);
    DefaultMQAdminExt admin = Run.withLongTimeouts(new DefaultMQAdminExt(30_000));
    admin.setAdminExtGroup(run.name + "-admin");
    admin.start();
    run.got.clear();
    Run.until("a reset", () -> admin.resetOffsetByTimestamp(run.name, run.name, 1, true).size() == 4);
    run.expect(n -> true);
  }

  /** Clients write traces later and without a guarantee, so this retries with new messages. */
  static void trace(Run run) throws Exception {
    DefaultMQProducer producer = new DefaultMQProducer(run.name + "-traced", true, null);
    run.start(producer);
    DefaultMQPushConsumer consumer = Run.withLongTimeouts(new DefaultMQPushConsumer(run.name, true, null));
    consumer.subscribe(run.name, "A");
    run.consume(consumer, one -> true);
    run.steps(n -> producer.send(run.message(n)));
    run.expect(n -> true);
    Run.until("the trace of a send and its consumption", () -> {
      String id = producer.send(run.message(0)).getMsgId();
      Thread.sleep(7_000);
      StringBuilder traces = new StringBuilder();
      for (MessageExt one : run.producer.queryMessage("RMQ_SYS_TRACE_TOPIC", id, 32, 0, Long.MAX_VALUE).getMessageList())
        traces.append(new String(one.getBody()));
      return List.of("Pub", "SubBefore", "SubAfter").stream().allMatch(kind -> traces.indexOf(kind + "\1") >= 0);
    });
  }

  static void requestReply(Run run) throws Exception {
    DefaultMQProducer replier = Run.withLongTimeouts(new DefaultMQProducer(run.name + "-replier"));
    replier.start();
    run.consume(run.consumer(), one -> {
      try {
        return replier.send(MessageUtil.createReplyMessage(one, ("re" + Run.number(one)).getBytes())) != null;
      } catch (Exception failure) {
        return false;
      }
    });
    run.steps(n -> {
      Message reply = run.producer.request(run.message(n), Run.killed ? 3_000 : 60_000);
      Run.check(new String(reply.getBody()).equals("re" + n), "the reply is to this request");
    });
  }
}
