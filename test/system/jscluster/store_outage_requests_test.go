//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// Each request meets an outage, or a commit that is applied and not confirmed. Afterwards the readers get every stored
// message, and the servers show what their twins show: the same servers after a restart.
func TestAfterAnOutageAStreamEqualsOneThatWasJustLoaded(t *testing.T) {
	for _, seed := range simkit.Seeds(testsize.Pick(8, 80)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { runRequestsInOutages(t, seed) })
		})
	}
}

const (
	republishes = `,"republish":{"src":"S.>","dest":"copy.>"}`
	// recoveryTime is the virtual time in which everything must recover from an outage.
	recoveryTime = 30 * time.Second
)

func runRequestsInOutages(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	devices := freeport.Addr(t)
	site := startOutageSite(t, []int{1, 1, 1, 3}[seed%4], republishes, func(c *cluster) {
		const block = "mqtt { listen: %q, no_auth_user: app, stream_replicas: 1 }\n"
		c.Servers[0].Settings.Config += fmt.Sprintf(block, devices)
	})
	site.app.putDurable("push", `,"deliver_subject":"pushed","ack_wait":1000000000`)
	site.app.putDurable("pull", `,"ack_wait":1000000000`)
	for range 3 {
		readers := site.attachReaders()
		for range 1 + r.IntN(8) {
			device := mqtt.Open(t, devices, 4, mqtt.Connect{ID: "device"})
			device.Subscribe("commands", 1)
			subject, body := randomRequest(r)
			fault := []storeFault{noFault, refusesAll, losesConfirmation, losesConfirmation}[r.IntN(4)]
			t.Logf("fault %d at %s %s", fault, subject, body)
			time.Sleep(5 * time.Second) // so that the next write is that of the request
			site.set(fault)
			_, _ = site.app.nc.Request(subject, []byte(body), time.Second) // any outcome is allowed
			device.Conn.Close()
			readers.pull()
			site.send("S.plain", "during")
			site.set(noFault)
			time.Sleep(recoveryTime)
			readers.expectEverything()
		}
		before := site.app.describeStreams()
		site.restartAll()
		if after := site.app.describeStreams(); before != after {
			t.Fatalf("after the outages:\n%s\nafter a restart:\n%s", before, after)
		}
	}
}

// randomRequest returns a request of any kind that writes.
func randomRequest(r *rand.Rand) (subject, body string) {
	name, limit := []string{"a", "b"}[r.IntN(2)], 1000+r.IntN(1000)
	consumer := fmt.Sprintf(`{"stream_name":"S","config":{"name":%q,"ack_policy":"explicit","filter_subject":"S.%d",`+
		`"durable_name":%[1]q,"max_ack_pending":%[2]d}}`, name, limit)
	edit := fmt.Sprintf(`{"name":"S","subjects":["S.>","extra.%d"],"max_msgs":%[1]d%s}`, limit, republishes)
	requests := [][2]string{
		{"S.request", "acknowledged"},
		{"$JS.API.STREAM.UPDATE.S", edit},
		{"$JS.API.STREAM.CREATE.T", streamConfig("T", 1, "")},
		{"$JS.API.STREAM.CREATE.T", streamConfig("T", 1, "")},
		{"$JS.API.STREAM.DELETE.T", ""},
		{"$JS.API.CONSUMER.CREATE.S." + name, consumer},
		{"$JS.API.CONSUMER.CREATE.S." + name, consumer},
		{"$JS.API.CONSUMER.PAUSE.S." + name, fmt.Sprintf(`{"pause_until":"%d-01-01T00:00:00Z"}`, 2000+limit/10)},
		{"$JS.API.CONSUMER.DELETE.S." + name, ""},
	}
	request := requests[r.IntN(len(requests))]
	return request[0], request[1]
}

func (s *outageSite) restartAll() {
	for _, server := range s.Servers {
		server.Stop()
	}
	for _, server := range s.Servers {
		server.Start()
	}
	s.awaitHealthy()
	time.Sleep(recoveryTime)
	s.app = connect(s.t, s.Servers[0], "app")
}

// describeStreams returns the configurations of the streams S and T and of their consumers, and checks that the listed
// ones can be used.
func (c *client) describeStreams() string {
	var lines []string
	add := func(v any) {
		text, err := json.Marshal(v)
		check(c.t, err)
		lines = append(lines, string(text))
	}
	for _, name := range []string{"S", "T"} {
		var info api.StreamInfo
		if refusal := c.call("STREAM.INFO."+name, "", &info); refusal != nil {
			add(refusal)
			continue
		}
		add([]any{info.Config, info.Created, info.State.Messages, info.State.Consumers})
	}
	for _, info := range c.consumerDefinitions() {
		c.must("CONSUMER.INFO.S."+info.Name, "", nil)
		add([]any{info.Config, info.Created})
	}
	return strings.Join(lines, "\n")
}

// outageReaders read the stream S in three ways.
type outageReaders struct {
	site  *outageSite
	first uint64 // the next sequence when they were attached

	mu  sync.Mutex
	got map[string]map[string]int // how often, by reader and sequence
}

func (s *outageSite) attachReaders() *outageReaders {
	r := &outageReaders{site: s, first: s.app.info("S").State.LastSeq + 1, got: make(map[string]map[string]int)}
	for _, reader := range []string{"pushed", "pulled", "copy.>"} {
		got := make(map[string]int)
		r.got[reader] = got
		_, err := s.app.nc.Subscribe(reader, func(m *nats.Msg) {
			r.mu.Lock()
			defer r.mu.Unlock()
			if meta, err := m.Metadata(); err == nil {
				got[fmt.Sprint(meta.Sequence.Stream)]++
				_ = m.Ack()
			} else {
				got[m.Header.Get("Nats-Sequence")]++
			}
		})
		check(s.t, err)
	}
	return r
}

func (r *outageReaders) pull() {
	request := fmt.Sprintf(`{"batch":100,"expires":%d}`, recoveryTime-time.Second)
	check(r.site.t, r.site.app.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.pull", "pulled", []byte(request)))
}

func (r *outageReaders) expectEverything() {
	last := r.site.app.info("S").State.LastSeq
	r.mu.Lock()
	defer r.mu.Unlock()
	for reader, got := range r.got {
		for seq := r.first; seq <= last; seq++ {
			if n := got[fmt.Sprint(seq)]; n == 0 || n > 1 && reader == "copy.>" {
				r.site.t.Fatalf("%s has got message %d of %d %d times", reader, seq, last, n)
			}
		}
	}
}
