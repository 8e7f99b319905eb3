import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;

/**
 * Sends with the default settings until it is killed: see test/jobs/kubernetes. The arguments are
 * the topic and the pause between sends in milliseconds. Each line is "TIME_MS EVENT SUBJECT".
 */
public class Steady {
  public static void main(String[] args) throws Exception {
    SessionCredentials user = new SessionCredentials(System.getenv("ACCESS_KEY"), System.getenv("SECRET_KEY"));
    DefaultMQProducer producer = new DefaultMQProducer("steady", new AclClientRPCHook(user));
    producer.start();
    long run = System.currentTimeMillis();
    for (int n = 0; ; n++, Thread.sleep(Long.parseLong(args[1]))) {
      String body = "java-" + run + "-" + n;
      String event;
      try {
        SendResult result = producer.send(new Message(args[0], body.getBytes()));
        event = result.getSendStatus() == SendStatus.SEND_OK
            ? "sent " + body + " " + result.getMessageQueue().getBrokerName()
            : "failed " + result.getSendStatus();
      } catch (Exception error) {
        event = "failed " + (error + "; " + error.getCause()).replace('\n', ' ');
      }
      System.out.println(System.currentTimeMillis() + " " + event);
    }
  }
}
