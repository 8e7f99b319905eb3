package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

var rate = options.Int("rate", 100, "messages a second of steady")

// steady sends by the clock until standard input closes, and repeats nothing itself: see test/soak/rolling-update.ts.
func steady() facts {
	// The brokers share the CPUs.
	debug.SetGCPercent(800)
	ordered := *topic + "-ordered"
	producer := startProducerIn("", nil, *topic, ordered)
	lines := bufio.NewWriter(os.Stdout)
	var next atomic.Int64
	var stopping atomic.Bool
	start := time.Now()
	senders := together(0, *rate/5+1, func(int) {
		for !stopping.Load() {
			n := next.Add(1)
			due := time.Duration(n) * time.Second / time.Duration(*rate)
			time.Sleep(time.Until(start.Add(due.Truncate(10 * time.Millisecond))))
			made := &rmq.Message{Topic: *topic, Body: fmt.Appendf(nil, "go %-253d", n)}
			if n%10 == 0 {
				made.Topic = ordered
				made.SetMessageGroup(fmt.Sprint(n % 1000))
			}
			began := time.Now()
			_, err := producer.Send(context.Background(), made)
			lock.Lock()
			if err == nil {
				fmt.Fprintln(lines, "ok", n, time.Since(began).Milliseconds())
			} else {
				fmt.Fprintln(lines, "failed", n, err)
			}
			lock.Unlock()
		}
	})
	_, err := io.Copy(io.Discard, os.Stdin)
	must(err)
	stopping.Store(true)
	senders.Wait()
	must(lines.Flush())
	return facts{}
}
