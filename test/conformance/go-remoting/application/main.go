// Remoting clients with default settings. test/soak/client-events/application.ts has the commands.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

type client interface {
	Start() error
	Shutdown() error
}

var (
	namesrv = primitive.NamesrvAddr(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))
	user    = primitive.Credentials{AccessKey: os.Getenv("ACCESS_KEY"), SecretKey: os.Getenv("SECRET_KEY")}
	// By topic or consumer group. That is also the instance name, so that each has its own connections.
	clients sync.Map
)

type committer struct{}

func (committer) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func (committer) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func newProducer(topic, kind string) (client, error) {
	options := []producer.Option{producer.WithNameServer(namesrv), producer.WithCredentials(user), producer.WithGroupName(topic), producer.WithInstanceName(topic)}
	if kind == "transactional" {
		return rocketmq.NewTransactionProducer(committer{}, options...)
	}
	if kind == "ordered" {
		options = append(options, producer.WithQueueSelector(producer.NewHashQueueSelector()))
	}
	return rocketmq.NewProducer(options...)
}

func newConsumer(group, mode string, topics []string) (client, error) {
	reader, err := rocketmq.NewPushConsumer(consumer.WithNameServer(namesrv), consumer.WithCredentials(user), consumer.WithGroupName(group),
		consumer.WithInstance(group), consumer.WithConsumerOrder(mode == "orderly"))
	for i := 0; err == nil && i < len(topics); i++ {
		err = reader.Subscribe(topics[i], consumer.MessageSelector{}, func(_ context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, one := range got {
				fmt.Println("received", group, string(one.Body))
			}
			return consumer.ConsumeSuccess, nil
		})
	}
	return reader, err
}

func send(topic, kind, body, key string) (err error) {
	sender, _ := clients.Load(topic)
	message := primitive.NewMessage(topic, []byte(body))
	var result *primitive.SendResult
	switch kind {
	case "ordered":
		message.WithShardingKey(key)
	case "delayed":
		message.WithDelayTimeLevel(2)
	}
	if kind == "transactional" {
		var outcome *primitive.TransactionSendResult
		if outcome, err = sender.(rocketmq.TransactionProducer).SendMessageInTransaction(context.Background(), message); err == nil {
			result = outcome.SendResult
		}
	} else {
		result, err = sender.(rocketmq.Producer).SendSync(context.Background(), message)
	}
	if err == nil && result.Status != primitive.SendOK {
		return fmt.Errorf("send status %d", result.Status)
	}
	return err
}

func run(command, name string, rest []string) (err error) {
	var made client
	switch command {
	case "send":
		return send(name, rest[0], rest[1], rest[2])
	case "producer":
		made, err = newProducer(name, rest[0])
	case "consumer":
		made, err = newConsumer(name, rest[0], rest[1:])
	default:
		return fmt.Errorf("this client does not support the command %s", command)
	}
	if err != nil {
		return err
	}
	clients.Store(name, made)
	return made.Start()
}

func main() {
	rlog.SetLogLevel("error")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		go func() {
			if err := run(words[1], words[2], words[3:]); err != nil {
				fmt.Println("failed", words[0], err)
			} else {
				fmt.Println("ok", words[0])
			}
		}()
	}
	clients.Range(func(_, one any) bool {
		one.(client).Shutdown()
		return true
	})
}
