import java.util.Scanner;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/**
 * The remoting side of members.ts: one push consumer with default settings for each argument
 * GROUP:TOPIC:TAG:MODE. Bodies that start with "bad" or "dead" fail until a line of input arrives.
 */
public class Members {
  static final int TWO_HOURS = 18;
  static final int NO_RETRY = -1;
  static volatile boolean isFixed;

  public static void main(String[] args) throws Exception {
    for (String member : args) start(member.split(":"));
    System.out.println("READY");
    for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
      isFixed = true;
      System.out.println("FIXED");
    }
    Runtime.getRuntime().halt(0);
  }

  static void start(String[] words) throws Exception {
    String group = words[0];
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
    consumer.subscribe(words[1], words[2]);
    if (words[3].equals("broadcasting")) consumer.setMessageModel(MessageModel.BROADCASTING);
    if (words[3].equals("orderly")) {
      consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> consume(group, messages.get(0))
          ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
    } else {
      consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
        if (consume(group, messages.get(0))) return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        context.setDelayLevelWhenNextConsume(new String(messages.get(0).getBody()).startsWith("dead") ? NO_RETRY : TWO_HOURS);
        return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      });
    }
    consumer.start();
  }

  static boolean consume(String group, MessageExt message) {
    String body = new String(message.getBody());
    boolean ok = isFixed || !body.matches("(bad|dead).*");
    System.out.println(String.join(" ", "GOT", group, body, "" + (message.getReconsumeTimes() + 1), "" + ok));
    return ok;
  }
}
