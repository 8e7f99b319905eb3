import java.util.Map;
import java.util.function.Predicate;
import org.apache.rocketmq.client.apis.message.MessageView;

/**
 * Fails the first --failures attempts of each message, and any unexpected body, until it is killed.
 * With --simple, it uses a SimpleConsumer.
 */
public class Outage {
  public static void main(String[] args) {
    Sdk.run(args, () -> {
      Predicate<MessageView> succeeds =
          view -> view.getDeliveryAttempt() > Sdk.number("failures", 0) && Sdk.text(view).equals("readable");
      if (Sdk.flag("simple")) Sdk.receiveUntil(Sdk.startSimple(), () -> false, succeeds);
      else Sdk.startPush(Sdk.group(), succeeds);
      Sdk.until(() -> false);
      return Map.of();
    });
  }
}
