// Sends and consumes as several users. The arguments are the topic, and NAME:USER:PASSWORD for each
// case. The program prints "send NAME RESULT", "started NAME" and "got NAME BODY", until it is killed.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

var (
	topic   = os.Args[1]
	namesrv = primitive.NamesrvAddr(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))
)

// committer commits at once. It leaves checks open, so only the commit delivers the message.
type committer struct{}

func (committer) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func (committer) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.UnknowState
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func send(name string, keys primitive.Credentials) error {
	options := func(kind string) []producer.Option {
		return []producer.Option{producer.WithNameServer(namesrv), producer.WithSendMsgTimeout(time.Minute),
			producer.WithGroupName(kind + name), producer.WithInstanceName(kind + name), producer.WithCredentials(keys)}
	}
	sender, err := rocketmq.NewProducer(options("plain-")...)
	must(err)
	must(sender.Start())
	if _, err := sender.SendSync(context.Background(), primitive.NewMessage(topic, []byte("sent"))); err != nil {
		return err
	}
	dealer, err := rocketmq.NewTransactionProducer(committer{}, options("transactions-")...)
	must(err)
	must(dealer.Start())
	_, err = dealer.SendMessageInTransaction(context.Background(), primitive.NewMessage(topic, []byte("committed")))
	return err
}

func consume(name string, keys primitive.Credentials) {
	isOrderly := name == "orderly"
	reader, err := rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName(topic+"-"+name),
		consumer.WithInstance("consumer-"+name), consumer.WithCredentials(keys), consumer.WithConsumerOrder(isOrderly),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	must(err)
	must(reader.Subscribe(topic, consumer.MessageSelector{}, func(ctx context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if got[0].ReconsumeTimes > 0 {
			fmt.Println("got", name, string(got[0].Body), "again")
			return consumer.ConsumeSuccess, nil
		}
		fmt.Println("got", name, string(got[0].Body))
		if isOrderly {
			return consumer.ConsumeSuccess, nil
		}
		retry, _ := primitive.GetConcurrentlyCtx(ctx)
		retry.DelayLevelWhenNextConsume = 1
		return consumer.ConsumeRetryLater, nil
	}))
	must(reader.Start())
}

func main() {
	rlog.SetLogLevel("fatal")
	for _, one := range os.Args[2:] {
		parts := strings.Split(one, ":")
		name, keys := parts[0], primitive.Credentials{AccessKey: parts[1], SecretKey: parts[2]}
		if err := send(name, keys); err != nil {
			fmt.Println("send", name, err)
		} else {
			fmt.Println("send", name, "ok")
		}
		consume(name, keys)
		if name == "right" {
			consume("orderly", keys)
		}
		fmt.Println("started", name)
	}
	time.Sleep(time.Hour)
}
