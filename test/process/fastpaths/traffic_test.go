//go:build integration

package fastpaths

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// results holds what each receiver saw, in the order that the protocol guarantees.
type results map[string][]string

func (r results) add(key, value string) {
	if len(value) > 80 {
		value = fmt.Sprintf("%.40q... %x", value, sha256.Sum256([]byte(value)))
	}
	r[key] = append(r[key], value)
}

// compare runs the same seeded traffic on a server with all fast paths and on one with none.
func compare(t *testing.T, traffic func(*testing.T, *server.Server, *rand.Rand) results) {
	module, err := filepath.Abs("../../../examples/guests/tenant/c/tenant.wasm")
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`jetstream { store_dir: data }
mappings { "m.*": "b.$1" }
transforms: [ { name: tenant, wasm: %q, on: publish, subjects: "t.*", emit: "A.t.*", config: { tenant: a } } ]`, module)
	for seed := range uint64(testsize.Pick(1, 20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			run := func(disabled string) results {
				s := server.Start(t, server.Options{Config: config, Env: []string{fastpath.Variable + "=" + disabled}})
				return traffic(t, s, rand.New(rand.NewPCG(seed, 1)))
			}
			fast, slow := run(""), run("all")
			if len(fast) < 10 || len(fast) != len(slow) {
				t.Errorf("%d results with fast paths and %d without", len(fast), len(slow))
			}
			for _, key := range slices.Sorted(maps.Keys(fast)) {
				if !slices.Equal(fast[key], slow[key]) {
					t.Fatalf("%s\nwith fast paths: %.2000q\nwithout: %.2000q", key,
						strings.Join(fast[key], "|"), strings.Join(slow[key], "|"))
				}
			}
		})
	}
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// payload starts with a tag. Most payloads are small, and a few exceed the staging and read buffers.
func payload(rng *rand.Rand, tag string) string {
	size := rng.IntN(100)
	if rng.IntN(40) == 0 {
		size = rng.IntN(pick(rng, 6_000, 20_000, 150_000))
	}
	return fmt.Sprintf("<%s>%d%s", tag, rng.Uint32(), strings.Repeat("x", size))
}

// burst returns publishes, with runs of equal subjects.
func burst(rng *rand.Rand, tag string) string {
	var text strings.Builder
	subject := "a.1"
	for range pick(rng, 1, 1, 5, 300) {
		if rng.IntN(8) == 0 {
			subject = fmt.Sprint(pick(rng, "a.", "b.", "m.", "t.", "none."), rng.IntN(pick(rng, 3, 200)))
		}
		switch body := payload(rng, tag); rng.IntN(8) {
		case 0:
			text.WriteString(wire.PubReply(subject, "reply.to", body))
		case 1:
			text.WriteString(wire.HPub(subject, "NATS/1.0\r\nA: b\r\n\r\n", body))
		case 2:
			fmt.Fprintf(&text, "pub\t%s  %d \r\n%s\r\n", subject, len(body), body)
		default:
			text.WriteString(wire.Pub(subject, body))
		}
	}
	return text.String()
}

func TestCoreTrafficIsTheSameWithoutFastPaths(t *testing.T) {
	t.Parallel()
	compare(t, func(t *testing.T, s *server.Server, rng *rand.Rand) results {
		publishers, subscribers := make([]*wire.Conn, 8), make([]*wire.Conn, 5)
		for i := range publishers {
			publishers[i] = wire.Ready(t, s.Addr(), `"headers":true`)
		}
		for i := range subscribers {
			subscribers[i] = wire.Ready(t, s.Addr(), fmt.Sprintf(`"headers":%v`, i%2 == 0))
		}
		seen := results{}
		for round := range 80 {
			i, sid := rng.IntN(len(subscribers)), fmt.Sprint(rng.IntN(3))
			subscribers[i].Send("UNSUB ", sid, "\r\n")
			if rng.IntN(3) > 0 { // a queue group has one member, which keeps the choice deterministic
				queue := pick(rng, "", "", fmt.Sprint("q", i, sid))
				subscribers[i].Send("SUB ", pick(rng, "a.1", "a.>", "b.*", "*.2", "*.t.*"), " ", queue, " ", sid, "\r\n")
			}
			subscribers[i].Sync()
			active := publishers[:pick(rng, 1, 8, 8)]
			for i, p := range active {
				p.Send(burst(rng, fmt.Sprint(i)))
			}
			for _, p := range active {
				p.Sync()
			}
			for i, c := range subscribers {
				c.Send("PING\r\n")
				for op := c.Next(); op != "PONG\r\n"; op = c.Next() {
					publisher := op[strings.Index(op, "<"):][:3]
					seen.add(fmt.Sprint("round ", round, " subscriber ", i, " sid ", strings.Fields(op)[2], publisher), op)
				}
			}
		}
		for range 200 { // one busy connection
			publishers[0].Sync()
		}
		return seen
	})
}

func TestStreamTrafficIsTheSameWithoutFastPaths(t *testing.T) {
	t.Parallel()
	compare(t, func(t *testing.T, s *server.Server, rng *rand.Rand) results {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		connect := func() nats.JetStreamContext {
			js, err := natsgo.Connect(t, s.URL("")).JetStream(nats.MaxWait(natsgo.Patience))
			check(err)
			return js
		}
		js, seen := connect(), results{}
		_, err := js.AddStream(&nats.StreamConfig{
			Name: "S", Subjects: []string{"s.>"}, AllowDirect: true, MaxMsgsPerSubject: 15,
		})
		check(err)
		for range 150 { // a sole client, whose sequences are deterministic
			subject := fmt.Sprint("s.sole.", rng.IntN(4))
			ack, err := js.Publish(subject, []byte(payload(rng, "s")), nats.MsgId(fmt.Sprint(rng.IntN(400))))
			check(err)
			last, err := js.GetLastMsg("S", fmt.Sprint("s.sole.", rng.IntN(5)), nats.DirectGet())
			seen.add("acks", fmt.Sprint(ack.Sequence, ack.Duplicate))
			if err == nil {
				seen.add("gets", fmt.Sprint(last.Subject, last.Sequence, string(last.Data)))
			} else {
				seen.add("gets", err.Error())
			}
		}
		var publishers sync.WaitGroup
		for i := range 8 {
			js, rng := connect(), rand.New(rand.NewPCG(rng.Uint64(), 2))
			publishers.Go(func() {
				for range 30 {
					if _, err := js.Publish(fmt.Sprint("s.many.", i), []byte(payload(rng, "m"))); err != nil {
						t.Error(err)
					}
				}
			})
		}
		publishers.Wait()
		info, err := js.StreamInfo("S")
		check(err)
		sub, err := js.PullSubscribe("s.>", "C")
		check(err)
		for left := int(info.State.Msgs); left > 0; {
			batch, err := sub.Fetch(min(left, pick(rng, 1, 1, 40)))
			check(err)
			for _, m := range batch {
				seen.add(m.Subject, string(m.Data))
				check(m.AckSync())
			}
			left -= len(batch)
		}
		consumer, err := sub.ConsumerInfo()
		check(err)
		seen.add("state", fmt.Sprint(info.State.Msgs, info.State.Bytes, info.State.LastSeq, consumer.AckFloor.Consumer,
			consumer.NumPending, consumer.NumAckPending))
		return seen
	})
}
