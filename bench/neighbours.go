package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A neighbour is the load of one account, beside which the latency of another is measured.
type neighbour func(*load, generator) error

// neighbourRate is the number of messages per second whose latency is measured.
const neighbourRate = 500

// loopingScript takes tens of milliseconds for each message.
const loopingScript = "export default m => { for (let i = 0; i < 1e6; i++); }\n"

// The costly filters each read a JSON string of 4 KB in every message, and match none.
const (
	costlyFilters   = 40
	costlyFilter    = `json.matches(r"(a|b){1,60}c")`
	costlyMessages  = 2000
	costlyPairCount = 2000
)

// sharedRoute is two servers whose accounts share one connection.
func sharedRoute() (t topology) {
	for _, routes := range cluster(2) {
		t = append(t, func(i int, all []linkAddresses) string {
			return strings.Replace(routes(i, all), "name: bench,", "name: bench, pool_size: 1,", 1)
		})
	}
	return t
}

// besideScript returns the p99 across a route, beside a flood and beside a tenant's slow deliver script.
func (s deploySuite) besideScript(ctx context.Context) (reference, costly float64, err error) {
	path := filepath.Join(s.dir, "looping.js")
	err = os.WriteFile(path, []byte(loopingScript), 0o600)
	if err != nil {
		return 0, 0, err
	}
	return s.compareNeighbours(ctx, sharedRoute(), func(l *load, g generator) error {
		err := s.awaitCommand(ctx, l.addr, mapperUser, benchPassword, "--on", "deliver", "bench", path)
		if err != nil {
			return err
		}
		return sendAcross(mapperUser, transformed, neighbourRate, nil)(l, g)
	})
}

// besideFilters returns the p99 on one server, beside a flood and beside consumers with costly filters.
func (s deploySuite) besideFilters(ctx context.Context) (reference, costly float64, err error) {
	return s.compareNeighbours(ctx, nil, func(l *load, _ generator) error {
		a, err := dialNats(l.addr.as(streamUser))
		if err != nil {
			return err
		}
		l.crew = append(l.crew, a)
		return startCostlyFilters(ctx, a.conn)
	})
}

func startCostlyFilters(ctx context.Context, conn *nats.Conn) error {
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "COSTLY", Subjects: []string{"bench.costly"}})
	if err != nil {
		return err
	}
	payload := []byte(strconv.Quote(strings.Repeat("ab", costlyPairCount)))
	for range costlyMessages - 1 {
		err = conn.Publish("bench.costly", payload)
		if err != nil {
			return err
		}
	}
	_, err = js.Publish(ctx, "bench.costly", payload)
	if err != nil {
		return err
	}
	inbox := conn.NewInbox()
	_, err = conn.SubscribeSync(inbox)
	for i := 0; i < costlyFilters && err == nil; i++ {
		_, err = stream.CreatePushConsumer(ctx, jetstream.ConsumerConfig{
			DeliverSubject: inbox, Metadata: map[string]string{"trellis.filter": costlyFilter},
		})
	}
	return err
}

// compareNeighbours returns the p99 in microseconds beside a plain flood, and beside a costly neighbour.
func (s deploySuite) compareNeighbours(ctx context.Context, t topology, costly neighbour) (a, b float64, err error) {
	a, err = s.latencyBeside(ctx, t, sendAcross(mapperUser, transformed, 0, nil))
	if err != nil {
		return 0, 0, err
	}
	b, err = s.latencyBeside(ctx, t, costly)
	return a, b, err
}

func (s deploySuite) latencyBeside(ctx context.Context, t topology, beside neighbour) (float64, error) {
	p := s.program
	p.more = []byte("deployments { accounts: [MAPPER] }\n")
	p.needsCluster = t != nil
	start := func(l *load, g generator) error {
		err := beside(l, g)
		if err != nil {
			return err
		}
		return sendAcross(benchUser, "bench.light", neighbourRate, l.latency.recorder())(l, g)
	}
	sc := scenario{streams: durable, topology: t, stretch: 2, start: start}
	got, err := measure(ctx, sc, rawSockets{}, p, s.dir, s.timing)
	return got.p99, err
}

// sendAcross sends 128 B at a rate, or as a flood for 0, from the first server to a subscriber on the last.
func sendAcross(user, subject string, rate int, stamps *recorder) neighbour {
	return func(l *load, g generator) error {
		subjects, last := []string{subject}, l.servers[len(l.servers)-1]
		add := l.add
		if stamps != nil {
			add = l.addCounted
		}
		err := add(g.receive(last.as(user), subscription{subjects: subjects, sid: 1, stamps: stamps}))
		if err != nil {
			return fmt.Errorf("subscribing as %s: %w", user, err)
		}
		err = awaitInterest(l.servers)
		if err != nil {
			return err
		}
		return l.add(g.publish(l.addr.as(user), publication{subjects: subjects, size: 128, rate: rate}))
	}
}
