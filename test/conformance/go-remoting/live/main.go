// A producer and a push consumer with default settings that run throughout a migration. Input and
// output are those of java-remoting/Live.java.
package main

import (
	"bufio"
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

const topic = "go"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func report(words ...any) {
	fmt.Println(append([]any{time.Now().UnixMilli()}, words...)...)
}

func send(sender rocketmq.Producer, stop chan bool) {
	for n := 0; ; {
		select {
		case <-stop:
			return
		case <-time.After(200 * time.Millisecond):
		}
		message := primitive.NewMessage(topic, []byte(fmt.Sprint("go ", n)))
		if _, err := sender.SendSync(context.Background(), message); err != nil {
			report("REFUSED go", n, err)
			continue
		}
		report("SENT go", n)
		n++
	}
}

func main() {
	rlog.SetLogLevel("fatal")
	namesrv := primitive.NamesrvAddr(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))
	credentials := primitive.Credentials{AccessKey: os.Getenv("APP_USER"), SecretKey: os.Getenv("APP_PASSWORD")}
	reader := must(rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithGroupName("gophers"), consumer.WithCredentials(credentials)))
	must(0, reader.Subscribe(topic, consumer.MessageSelector{}, func(_ context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if strings.HasSuffix(string(got[0].Body), "57") && got[0].ReconsumeTimes == 0 {
			return consumer.ConsumeRetryLater, nil
		}
		report("GOT", string(got[0].Body), "gophers")
		return consumer.ConsumeSuccess, nil
	}))
	must(0, reader.Start())
	sender := must(rocketmq.NewProducer(producer.WithNameServer(namesrv), producer.WithGroupName("go-senders"), producer.WithCredentials(credentials)))
	must(0, sender.Start())
	fmt.Println("STARTED")
	stop := make(chan bool)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); fmt.Println("DONE", input.Text()) {
		if input.Text() == "stop" {
			stop <- true
		} else {
			go send(sender, stop)
		}
	}
}
