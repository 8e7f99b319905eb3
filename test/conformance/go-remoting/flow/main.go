// Like Flow.java, for one topic: runs a producer and a push consumer with the default settings until
// it is killed. The argument is the topic.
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

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	rlog.SetLogLevel("fatal")
	topic := os.Args[1]
	namesrv := primitive.NamesrvAddr(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))
	user := primitive.Credentials{AccessKey: os.Getenv("ACCESS_KEY"), SecretKey: os.Getenv("SECRET_KEY")}
	report := func(event string, body []byte) {
		fmt.Println(time.Now().UnixMilli(), event, topic, string(body), "-")
	}

	reader, err := rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName(topic), consumer.WithInstance("consumer"), consumer.WithCredentials(user))
	must(err)
	must(reader.Subscribe(topic, consumer.MessageSelector{}, func(_ context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, one := range got {
			report("received", one.Body)
		}
		return consumer.ConsumeSuccess, nil
	}))
	must(reader.Start())

	sender, err := rocketmq.NewProducer(producer.WithNameServer(namesrv), producer.WithGroupName(topic), producer.WithInstanceName("producer"), producer.WithCredentials(user))
	must(err)
	must(sender.Start())
	for n := 0; ; n++ {
		time.Sleep(100 * time.Millisecond)
		body := []byte(fmt.Sprint(n))
		if result, err := sender.SendSync(context.Background(), primitive.NewMessage(topic, body)); err == nil && result.Status == primitive.SendOK {
			report("sent", body)
		} else {
			report("failed", body)
		}
	}
}
