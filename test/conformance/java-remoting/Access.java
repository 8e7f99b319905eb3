import java.util.*;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Sends and consumes as several users. The arguments are the topic, and NAME:USER:PASSWORD for each
 * case. The case "right" also runs a transaction, a retry and an orderly consumer. The program prints
 * "send NAME RESULT", "started NAME" and "got NAME BODY", until it is killed.
 */
public class Access {
  static String topic;

  public static void main(String[] args) throws Exception {
    topic = args[0];
    for (String one : Arrays.copyOfRange(args, 1, args.length)) {
      String[] parts = one.split(":", -1);
      String name = parts[0];
      RPCHook hook = parts[1].isEmpty() ? null : new AclClientRPCHook(new SessionCredentials(parts[1], parts[2]));
      send(name, hook);
      consume(name, hook);
      if (name.equals("right")) consumeInOrder(hook);
      System.out.println("started " + name);
    }
  }

  static void send(String name, RPCHook hook) throws Exception {
    TransactionMQProducer producer = Run.withLongTimeouts(new TransactionMQProducer(name, hook));
    producer.setInstanceName("producer-" + name);
    producer.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return LocalTransactionState.COMMIT_MESSAGE;
      }

      // Only the commit itself can deliver the message.
      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.UNKNOW;
      }
    });
    producer.start();
    try {
      producer.send(new Message(topic, "sent".getBytes()));
      producer.sendMessageInTransaction(new Message(topic, "committed".getBytes()), null);
      System.out.println("send " + name + " ok");
    } catch (Exception error) {
      System.out.println("send " + name + " " + (error + "; " + error.getCause()).replace('\n', ' '));
    }
  }

  static DefaultMQPushConsumer consumer(String name, RPCHook hook) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic + "-" + name, hook, new AllocateMessageQueueAveragely());
    Run.withLongTimeouts(consumer).setInstanceName("consumer-" + name);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.subscribe(topic, "*");
    return consumer;
  }

  static void consume(String name, RPCHook hook) throws Exception {
    DefaultMQPushConsumer consumer = consumer(name, hook);
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      boolean isRetry = messages.get(0).getReconsumeTimes() > 0;
      System.out.println("got " + name + " " + new String(messages.get(0).getBody()) + (isRetry ? " again" : ""));
      context.setDelayLevelWhenNextConsume(1);
      return isRetry ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
    });
    consumer.start();
  }

  static void consumeInOrder(RPCHook hook) throws Exception {
    DefaultMQPushConsumer consumer = consumer("orderly", hook);
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      System.out.println("got orderly " + new String(messages.get(0).getBody()));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
  }
}
