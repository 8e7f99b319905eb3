#!/bin/sh
# rocketmq-clients/golang/v5 5.1.4: a push consumer puts a new attempt ID into every ReceiveMessage
# request. After DEADLINE_EXCEEDED, its log names the old ID as `nextAttemptId`, but the next request
# does not carry it. A server therefore cannot recognize the retry of a call whose response was lost,
# and an ordered queue stays blocked until the invisible duration of that response ends.
#
# Seen: "the log announces the same ID: true; the retry has the same ID: false".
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
	"os"
	"strings"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	rmqcredentials "github.com/apache/rocketmq-clients/golang/v5/credentials"
	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

var success = &pb.Status{Code: pb.Code_OK}

type server struct {
	pb.UnimplementedMessagingServiceServer
	queue *pb.MessageQueue
	ids   chan string
}

func (s *server) QueryRoute(context.Context, *pb.QueryRouteRequest) (*pb.QueryRouteResponse, error) {
	return &pb.QueryRouteResponse{Status: success, MessageQueues: []*pb.MessageQueue{s.queue}}, nil
}

func (s *server) QueryAssignment(context.Context, *pb.QueryAssignmentRequest) (*pb.QueryAssignmentResponse, error) {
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
		size, fifo := int32(1), true
		subscription := command.GetSettings().GetSubscription()
		subscription.ReceiveBatchSize, subscription.Fifo, subscription.LongPollingTimeout = &size, &fifo, wait
		command.Status = success
		stream.Send(command)
	}
}

func (s *server) ReceiveMessage(request *pb.ReceiveMessageRequest, _ pb.MessagingService_ReceiveMessageServer) error {
	s.ids <- request.GetAttemptId()
	return status.Error(codes.DeadlineExceeded, "too late")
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
	s := &server{ids: make(chan string)}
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
	must(0, consumer.Start())
	first, second := <-s.ids, <-s.ids
	log := string(must(os.ReadFile("rocketmq_client_go.log")))
	fmt.Printf("the log announces the same ID: %t; the retry has the same ID: %t\n",
		strings.Contains(log, "nextAttemptId="+first), first == second)
}
EOF
go mod init finding 2> /dev/null
go get github.com/apache/rocketmq-clients/golang/v5@v5.1.4 2> /dev/null
go build -mod=mod -o main . 2> build.log || { cat build.log; exit 1; }
seen=$(env "rocketmq.client.logRoot=$folder" ./main)
echo "$seen"
[ "$seen" = 'the log announces the same ID: true; the retry has the same ID: false' ]
