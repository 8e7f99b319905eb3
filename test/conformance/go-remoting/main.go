// Uses the Go remoting client to send, consume with a retry, and run transactions. Prints OK if
// exactly the expected messages arrived.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const topic = "go"

type decider struct{}

func (decider) ExecuteLocalTransaction(message *primitive.Message) primitive.LocalTransactionState {
	switch string(message.Body) {
	case "committed":
		return primitive.CommitMessageState
	case "rolled back":
		return primitive.RollbackMessageState
	}
	return primitive.UnknowState
}

func (decider) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func awaitTrace(namesrv primitive.NamesrvAddr) {
	found := make(chan bool, 1_000)
	reader := must(rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName("traces"), consumer.WithInstance("traces"), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)))
	must(0, reader.Subscribe("RMQ_SYS_TRACE_TOPIC", consumer.MessageSelector{}, func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		found <- true
		return consumer.ConsumeSuccess, nil
	}))
	must(0, reader.Start())
	select {
	case <-found:
	case <-time.After(time.Minute):
		panic("no trace was stored")
	}
}

func main() {
	rlog.SetLogLevel("error")
	ctx := context.Background()
	namesrv := primitive.NamesrvAddr(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))
	timeout := producer.WithSendMsgTimeout(time.Minute)
	wanted := map[string]bool{}
	message := func(body string) *primitive.Message {
		wanted[body] = true
		return primitive.NewMessage(topic, []byte(body))
	}

	// This client drops its traces unless their topic has a route.
	traced := producer.WithTrace(&primitive.TraceConfig{Access: primitive.Local, NamesrvAddrs: namesrv})
	sender := must(rocketmq.NewProducer(producer.WithNameServer(namesrv), timeout, traced, producer.WithGroupName("plain"), producer.WithInstanceName("plain")))
	must(0, sender.Start())
	for i := 0; i < 100; i++ {
		must(sender.SendSync(ctx, message(fmt.Sprint(i))))
	}
	// The producer of a batch learns only the offset message IDs.
	batchIDs := strings.Split(must(sender.SendSync(ctx, message("batch"), message("fails once"))).OffsetMsgID, ",")
	ids := map[string]string{"batch": batchIDs[0], "fails once": batchIDs[1]}
	must(sender.SendSync(ctx, message(strings.Repeat("compressed", 5000))))
	must(sender.SendSync(ctx, message("delayed").WithDelayTimeLevel(1)))

	dealer := must(rocketmq.NewTransactionProducer(decider{}, producer.WithNameServer(namesrv), timeout, producer.WithGroupName("deals"), producer.WithInstanceName("deals")))
	must(0, dealer.Start())
	for _, body := range []string{"committed", "rolled back", "asked about"} {
		must(dealer.SendMessageInTransaction(ctx, message(body)))
	}
	delete(wanted, "rolled back")

	// This client does not start a consumer before the new topic has a route.
	routes := must(admin.NewAdmin(admin.WithResolver(primitive.NewPassthroughResolver(namesrv))))
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, err := routes.FetchPublishMessageQueues(ctx, topic)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			panic(err)
		}
	}
	bodies := make(chan string)
	reader := must(rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName("readers")))
	must(0, reader.Subscribe(topic, consumer.MessageSelector{}, func(_ context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if id, isBatch := ids[string(got[0].Body)]; isBatch && got[0].MsgId != id {
			panic("a message of a batch has the ID " + got[0].MsgId + " instead of " + id)
		}
		if string(got[0].Body) == "fails once" && got[0].ReconsumeTimes == 0 {
			return consumer.ConsumeRetryLater, nil
		}
		bodies <- string(got[0].Body)
		return consumer.ConsumeSuccess, nil
	}))
	must(0, reader.Start())
	count := len(wanted)
	for len(wanted) > 0 {
		select {
		case body := <-bodies:
			if !wanted[body] {
				panic("not wanted: " + body)
			}
			delete(wanted, body)
		case <-time.After(time.Minute):
			panic(fmt.Sprintf("missing: %.20v", wanted))
		}
	}
	awaitTrace(namesrv)
	fmt.Println("OK", count, "messages came, each once")
}
