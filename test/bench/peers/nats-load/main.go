// The load generator for NATS JetStream, with its Go client; ../clients.ts describes the commands.
// A topic is a stream of three replicas in files, and several topics are subjects of one stream.
// The client connects to the leader of the stream or of the consumer, which saves a network hop.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	maxUnacknowledged = 1024
	maxSendsInFlight  = 16384
	timeout           = time.Minute
)

var (
	background  = context.Background()
	connections = map[string]jetstream.JetStream{}
	stream      jetstream.Stream
	subjects    []string
	consumers   int
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func connect(address string) jetstream.JetStream {
	if connections[address] == nil {
		connections[address] = must(jetstream.New(must(nats.Connect(address)),
			jetstream.WithDefaultTimeout(timeout),
			jetstream.WithPublishAsyncTimeout(timeout),
			jetstream.WithPublishAsyncMaxPending(maxSendsInFlight)))
	}
	return connections[address]
}

// Servers are named by their ports. During an election, any server serves.
func connectToLeader(cluster *jetstream.ClusterInfo) jetstream.JetStream {
	if cluster.Leader == "" {
		return connect(os.Args[1])
	}
	return connect("127.0.0.1:" + cluster.Leader)
}

func create(name string, topics int) string {
	config := jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Replicas: 3}
	if os.Getenv("DISK_ROW") == "compressed" {
		config.Compression = jetstream.S2Compression
	}
	stream = must(connect(os.Args[1]).CreateStream(background, config))
	subjects = make([]string, topics)
	for i := range subjects {
		subjects[i] = fmt.Sprintf("%s.%d", name, i)
	}
	return "{}"
}

// Publishes a batch, and returns the number of messages that were not acknowledged.
func publish(js jetstream.JetStream, subject string, bodies [][]byte) (failed int) {
	futures := make([]jetstream.PubAckFuture, len(bodies))
	for i, body := range bodies {
		futures[i] = must(js.PublishAsync(subject, body))
	}
	for _, future := range futures {
		select {
		case <-future.Ok():
		case <-future.Err():
			failed++
		}
	}
	return failed
}

func store(file string, batch int) string {
	js := connectToLeader(must(stream.Info(background)).Cluster)
	for bodies := range slices.Chunk(bytes.Split(must(os.ReadFile(file)), []byte("\n")), batch) {
		if publish(js, subjects[0], bodies) > 0 {
			panic("a message was not acknowledged")
		}
	}
	return "{}"
}

func send(duration time.Duration, count, size, batch, concurrency, rate int) string {
	js := connectToLeader(must(stream.Info(background)).Cluster)
	body := make([]byte, size)
	must(rand.Read(body))
	bodies := slices.Repeat([][]byte{body}, batch)
	var requests atomic.Int64
	var workers sync.WaitGroup
	var lock sync.Mutex
	var latencies []time.Duration
	failed := 0
	start := time.Now()
	for range concurrency {
		workers.Go(func() {
			for time.Since(start) < duration {
				request := int(requests.Add(1) - 1)
				due := time.Now()
				if rate > 0 {
					due = start.Add(time.Duration(request*batch) * time.Second / time.Duration(rate))
				}
				if (count > 0 && request*batch >= count) || due.Sub(start) >= duration {
					return
				}
				time.Sleep(time.Until(due))
				lost := publish(js, subjects[request%len(subjects)], bodies)
				lock.Lock()
				failed += lost
				latencies = append(latencies, time.Since(due))
				lock.Unlock()
			}
		})
	}
	workers.Wait()
	return result(len(latencies)*batch-failed, failed, time.Since(start), latencies)
}

// From the first message on: creating a consumer is not what is compared.
func read(duration time.Duration, count int, mode string) string {
	consumers++
	name := fmt.Sprintf("readers-%d", consumers)
	config := jetstream.ConsumerConfig{Durable: name, MaxAckPending: maxUnacknowledged}
	if mode == "pull" {
		// As in an ordered consumer: its state is neither replicated nor stored.
		config = jetstream.ConsumerConfig{
			Durable: name, AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true,
		}
	}
	info := must(stream.CreateConsumer(background, config)).CachedInfo()
	consumer := must(connectToLeader(info.Cluster).Consumer(background, info.Stream, name))

	var got, failed atomic.Int64
	record := func(err error) {
		if err == nil {
			got.Add(1)
		} else {
			failed.Add(1)
		}
	}
	turn, endTurn := context.WithCancel(background)
	reading := must(consumer.Consume(func(message jetstream.Msg) {
		switch mode {
		case "pull":
			record(nil)
		case "ack":
			record(message.Ack())
		default:
			go func() { record(message.DoubleAck(turn)) }()
		}
	}, jetstream.PullMaxMessages(maxUnacknowledged)))

	for waiting := time.Now(); got.Load() == 0 && time.Since(waiting) < timeout; {
		time.Sleep(time.Millisecond)
	}
	start := time.Now()
	for got.Load() < int64(count) && time.Since(start) < duration {
		time.Sleep(2 * time.Millisecond)
	}
	line := result(int(got.Load()), int(failed.Load()), time.Since(start), nil)
	reading.Stop()
	endTurn()
	check(stream.DeleteConsumer(background, name))
	return line
}

func result(ok, failed int, elapsed time.Duration, latencies []time.Duration) string {
	slices.Sort(latencies)
	percentileMs := func(percent int) float64 {
		if len(latencies) == 0 {
			return 0
		}
		return latencies[len(latencies)*percent/100].Seconds() * 1000
	}
	return fmt.Sprintf(`{"ok":%d,"failed":%d,"messagesPerSecond":%f,"latencyMs":{"p50":%f,"p99":%f}}`,
		ok, failed, float64(ok)/elapsed.Seconds(), percentileMs(50), percentileMs(99))
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		at := func(index int) int { return must(strconv.Atoi(words[index])) }
		switch words[0] {
		case "create":
			fmt.Println(create(words[1], at(2)))
		case "store":
			fmt.Println(store(words[1], at(2)))
		case "send":
			fmt.Println(send(time.Duration(at(1))*time.Millisecond, at(2), at(3), at(4), at(5), at(6)))
		default:
			fmt.Println(read(time.Duration(at(1))*time.Millisecond, at(2), words[3]))
		}
	}
}
