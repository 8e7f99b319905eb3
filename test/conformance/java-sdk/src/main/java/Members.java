import java.util.Map;
import java.util.Scanner;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/**
 * The gRPC side of members.ts: one push consumer with default settings for each argument
 * GROUP:TOPIC:TAG:MODE after the endpoints. Bodies that start with "bad" or "dead" fail until a line of input arrives.
 */
public final class Members {
  static volatile boolean isFixed;

  public static void main(String[] args) {
    Sdk.run(args, () -> {
      for (int i = 2; i < args.length; i++) {
        String[] words = args[i].split(":");
        Sdk.startPush("", words[0], Map.of(words[1], new FilterExpression(words[2])), view -> {
          String body = Sdk.text(view);
          boolean ok = isFixed || !body.matches("(bad|dead).*");
          System.out.println(String.join(" ", "GOT", words[0], body, "" + view.getDeliveryAttempt(), "" + ok));
          return ok;
        });
      }
      System.out.println("READY");
      for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
        isFixed = true;
        System.out.println("FIXED");
      }
      return Map.of();
    });
  }
}
