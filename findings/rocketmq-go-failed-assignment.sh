#!/bin/sh
# rocketmq-clients/golang/v5 5.1.4: a push consumer takes a failed QueryAssignment for an empty
# assignment. One error, even the retryable TOO_MANY_REQUESTS, makes it drop all queues of the topic,
# and it receives nothing until its next query, 5 seconds later.
#
# Seen: "polls before the failed query: true; after it: false; after the next one: true".
# Exits with code 1 when that has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	rmqcredentials "github.com/apache/rocketmq-clients/golang/v5/credentials"
	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"
)

var success = &pb.Status{Code: pb.Code_OK}

type server struct {
	pb.UnimplementedMessagingServiceServer
	queue    *pb.MessageQueue
	statuses chan *pb.Status
	polls    atomic.Int32
}

func (s *server) QueryRoute(context.Context, *pb.QueryRouteRequest) (*pb.QueryRouteResponse, error) {
	return &pb.QueryRouteResponse{Status: success, MessageQueues: []*pb.MessageQueue{s.queue}}, nil
}

func (s *server) QueryAssignment(context.Context, *pb.QueryAssignmentRequest) (*pb.QueryAssignmentResponse, error) {
	if status := <-s.statuses; status != success {
		return &pb.QueryAssignmentResponse{Status: status}, nil
	}
	return &pb.QueryAssignmentResponse{Status: success, Assignments: []*pb.Assignment{{MessageQueue: s.queue}}}, nil
}

func (s *server) Telemetry(stream pb.MessagingService_TelemetryServer) error {
	for {
		command, err := stream.Recv()
		if err != nil {
			return nil
		}
		wait := durationpb.New(time.Second)
		steps := &pb.ExponentialBackoff{Initial: wait, Max: wait, Multiplier: 1}
		command.GetSettings().BackoffPolicy = &pb.RetryPolicy{MaxAttempts: 3, Strategy: &pb.RetryPolicy_ExponentialBackoff{ExponentialBackoff: steps}}
		size, fifo := int32(1), false
		subscription := command.GetSettings().GetSubscription()
		subscription.ReceiveBatchSize, subscription.Fifo, subscription.LongPollingTimeout = &size, &fifo, wait
		command.Status = success
		stream.Send(command)
	}
}

func (s *server) ReceiveMessage(_ *pb.ReceiveMessageRequest, stream pb.MessagingService_ReceiveMessageServer) error {
	s.polls.Add(1)
	time.Sleep(100 * time.Millisecond)
	return stream.Send(&pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Status{Status: success}})
}

// Responds to the next QueryAssignment, and reports whether the consumer then polls.
func (s *server) pollsAfter(status *pb.Status) bool {
	s.statuses <- status
	time.Sleep(time.Second)
	before := s.polls.Load()
	time.Sleep(2 * time.Second)
	return s.polls.Load() > before
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	time.AfterFunc(time.Minute, func() { panic("no result after a minute") })
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	address := &pb.Address{Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port)}
	broker := &pb.Broker{Name: "broker-a", Endpoints: &pb.Endpoints{Scheme: pb.AddressScheme_IPv4, Addresses: []*pb.Address{address}}}
	s := &server{statuses: make(chan *pb.Status)}
	s.queue = &pb.MessageQueue{Topic: &pb.Resource{Name: "orders"}, Permission: pb.Permission_READ_WRITE, Broker: broker}
	// The SDK uses TLS by default. This package has a certificate for tests.
	web := httptest.NewTLSServer(nil)
	rpc := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&web.TLS.Certificates[0])))
	pb.RegisterMessagingServiceServer(rpc, s)
	go rpc.Serve(listener)

	consumer := must(rmq.NewPushConsumer(
		&rmq.Config{Endpoint: listener.Addr().String(), ConsumerGroup: "billing", Credentials: &rmqcredentials.SessionCredentials{}},
		rmq.WithPushSubscriptionExpressions(map[string]*rmq.FilterExpression{"orders": rmq.SUB_ALL}),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(*rmq.MessageView) rmq.ConsumerResult { return rmq.SUCCESS }}),
	))
	go func() { must(0, consumer.Start()) }()
	fmt.Printf("polls before the failed query: %t; after it: %t; after the next one: %t\n",
		s.pollsAfter(success), s.pollsAfter(&pb.Status{Code: pb.Code_TOO_MANY_REQUESTS}), s.pollsAfter(success))
}
EOF
go mod init finding 2> /dev/null
go get github.com/apache/rocketmq-clients/golang/v5@v5.1.4 2> /dev/null
go build -mod=mod -o main . 2> build.log || { cat build.log; exit 1; }
seen=$(env "rocketmq.client.logRoot=$folder" ./main)
echo "$seen"
[ "$seen" = 'polls before the failed query: true; after it: false; after the next one: true' ]
