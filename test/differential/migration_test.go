package differential

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/freeport"
	"github.com/trellismq/trellis/test/natsgo"
	"github.com/trellismq/trellis/test/server"
)

// migrationState is what the test reads of a response.
type migrationState struct {
	Error *struct{ Description string }
	State struct {
		Last uint64 `json:"last_seq"`
	}
}

// apiCall repeats a request until it succeeds; a cluster may be electing its leaders.
func apiCall(t *testing.T, nc *nats.Conn, subject, body string) (state migrationState) {
	t.Helper()
	eventually(t, func() error {
		m, err := nc.Request(subject, []byte(body), 2*time.Second)
		if state = (migrationState{}); err == nil {
			err = json.Unmarshal(m.Data, &state)
		}
		if err != nil || state.Error != nil {
			return fmt.Errorf("%s: %v, %v", subject, err, state.Error)
		}
		return nil
	})
	return state
}

func TestMigrationPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("docs/migration.md")
	if err != nil {
		t.Fatal(err)
	}
	configs := regexp.MustCompile("(?s)```\n(jetstream.*?)```").FindAllStringSubmatch(string(page), -1)
	commands := regexp.MustCompile(`nats --context (\w+) request '(.*?)' '(.*)'`).FindAllStringSubmatch(string(page),
		-1)
	slots, address := []*clusterSlot{newSlot(t), newSlot(t), newSlot(t)}, ""
	config := func(i int) string { return strings.Replace(configs[i][1], "127.0.0.1:7422", address, 1) }
	for i, s := range slots {
		address = freeport.Addr(t)
		s.start(t, referenceBinary, fmt.Sprintf("server_name: old%d\n%s", i, config(0)), slots...)
	}
	conns := map[string]*nats.Conn{
		"old": natsgo.Connect(t, slots[0].URL("")),
		"new": natsgo.Connect(t, server.Start(t, server.Options{Config: config(1)}).URL("")),
	}
	apiCall(t, conns["old"], "$JS.API.STREAM.CREATE.ORDERS",
		`{"name":"ORDERS","subjects":["orders.>"],"num_replicas":3}`)

	var acknowledged atomic.Uint64
	js, _ := jetstream.New(natsgo.Connect(t, slots[1].URL("")))
	stopped := make(chan struct{})
	t.Cleanup(func() { <-stopped })
	go func() {
		defer close(stopped)
		for t.Context().Err() == nil {
			id := strconv.FormatUint(acknowledged.Load()+1, 10)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			if _, err := js.Publish(ctx, "orders.new", []byte(id), jetstream.WithMsgID(id)); err == nil {
				acknowledged.Add(1)
			}
			cancel()
			time.Sleep(5 * time.Millisecond)
		}
	}()
	awaitMore := func() {
		want := acknowledged.Load() + 10
		eventually(t, func() error {
			if n := acknowledged.Load(); n < want {
				return fmt.Errorf("the publisher is stuck after %d messages", n)
			}
			return nil
		})
	}

	awaitMore()
	for _, c := range commands {
		nc, subject := conns[c[1]], c[2]
		if apiCall(t, nc, subject, c[3]); !strings.Contains(subject, ".INFO.") {
			continue
		}
		eventually(t, func() error {
			if old, copied := apiCall(t, conns["old"], subject, ""), apiCall(t, nc, subject,
				""); copied.State.Last < old.State.Last {
				return fmt.Errorf("the mirror is at %d of %d", copied.State.Last, old.State.Last)
			}
			return nil
		})
	}
	awaitMore()
	for _, s := range slots {
		s.Kill()
	}
	consumer, err := domain(t, conns["new"], "new").Consumer(t.Context(), "ORDERS", "billing")
	if err != nil {
		t.Fatal(err)
	}
	for n := uint64(6); n <= acknowledged.Load(); n++ {
		if m, err := consumer.Next(); err != nil || string(m.Data()) != strconv.FormatUint(n, 10) {
			t.Fatalf("message %d: %v, %v", n, m, err)
		}
	}
}
