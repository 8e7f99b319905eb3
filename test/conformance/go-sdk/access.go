package main

import (
	"context"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

const messageNotFound = 40401

// access sends once and receives once, without retries, and reports each result or error.
func access() facts {
	return facts{"send": outcome(sendOnce()), "receive": outcome(receiveFirst())}
}

func outcome(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}

func sendOnce() error {
	producer, err := rmq.NewProducer(config("", ""), rmq.WithTopics(*topic))
	must(err)
	if err := producer.Start(); err != nil {
		return err
	}
	_, err = producer.Send(context.Background(), message(0, "sent"))
	return err
}

func receiveFirst() error {
	consumer, err := rmq.NewSimpleConsumer(config("", *group), rmq.WithSimpleAwaitDuration(time.Second),
		rmq.WithSimpleSubscriptionExpressions(subscriptions{*topic: rmq.SUB_ALL}))
	must(err)
	if err := consumer.Start(); err != nil {
		return err
	}
	for {
		views, err := consumer.Receive(context.Background(), 1, 15*time.Second)
		if len(views) > 0 || (err != nil && codeOf(err) != messageNotFound) {
			return err
		}
	}
}
