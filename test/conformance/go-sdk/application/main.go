// Clients of the SDK with default settings. test/soak/client-events/application.ts has the commands.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

var (
	user      = &credentials.SessionCredentials{AccessKey: os.Getenv("ACCESS_KEY"), AccessSecret: os.Getenv("SECRET_KEY")}
	producers sync.Map
)

func config(group string) *rmq.Config {
	return &rmq.Config{Endpoint: os.Getenv("ENDPOINTS"), ConsumerGroup: group, Credentials: user}
}

func startProducer(topic string) error {
	checker := &rmq.TransactionChecker{Check: func(*rmq.MessageView) rmq.TransactionResolution { return rmq.COMMIT }}
	producer, err := rmq.NewProducer(config(""), rmq.WithTopics(topic), rmq.WithTransactionChecker(checker))
	if err != nil {
		return err
	}
	producers.Store(topic, producer)
	return producer.Start()
}

func send(topic, kind, body, key string) error {
	stored, _ := producers.Load(topic)
	producer := stored.(rmq.Producer)
	message := &rmq.Message{Topic: topic, Body: []byte(body)}
	switch kind {
	case "ordered":
		message.SetMessageGroup(key)
	case "delayed":
		message.SetDelayTimestamp(time.Now().Add(5 * time.Second))
	case "transactional":
		transaction := producer.BeginTransaction()
		if _, err := producer.SendWithTransaction(context.Background(), message, transaction); err != nil {
			return err
		}
		return transaction.Commit()
	}
	_, err := producer.Send(context.Background(), message)
	return err
}

func startConsumer(group, mode string, topics []string) error {
	all := map[string]*rmq.FilterExpression{}
	for _, topic := range topics {
		all[topic] = rmq.SUB_ALL
	}
	received := func(view *rmq.MessageView) rmq.ConsumerResult {
		fmt.Println("received", group, string(view.GetBody()))
		return rmq.SUCCESS
	}
	if mode != "simple" {
		consumer, err := rmq.NewPushConsumer(config(group), rmq.WithPushSubscriptionExpressions(all), rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: received}))
		if err != nil {
			return err
		}
		return consumer.Start()
	}
	consumer, err := rmq.NewSimpleConsumer(config(group), rmq.WithSimpleSubscriptionExpressions(all), rmq.WithSimpleAwaitDuration(time.Second))
	if err == nil {
		err = consumer.Start()
	}
	if err == nil {
		go poll(group, consumer, received)
	}
	return err
}

func poll(group string, consumer rmq.SimpleConsumer, received func(*rmq.MessageView) rmq.ConsumerResult) {
	for {
		views, err := consumer.Receive(context.Background(), 32, 10*time.Second)
		for _, view := range views {
			received(view)
		}
		for i := 0; err == nil && i < len(views); i++ {
			err = consumer.Ack(context.Background(), views[i])
		}
		// This SDK reports an empty response as an error.
		if status, ok := rmq.AsErrRpcStatus(err); err != nil && !(ok && status.Code == int32(v2.Code_MESSAGE_NOT_FOUND)) {
			fmt.Println("error", group, err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func run(command, name string, rest []string) error {
	switch command {
	case "send":
		return send(name, rest[0], rest[1], rest[2])
	case "producer":
		return startProducer(name)
	case "consumer":
		return startConsumer(name, rest[0], rest[1:])
	}
	user.AccessSecret = name
	return nil
}

func main() {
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
}
