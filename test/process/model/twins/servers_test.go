//go:build integration

package twins

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// temper says how a twin takes a history.
type temper string

const (
	calm      temper = "calm"      // no fast paths, one change in each edit, and no disturbances
	disturbed temper = "disturbed" // the opposite
)

// twin is a set of servers with one client.
type twin struct {
	t       *testing.T
	temper  temper
	options []server.Options
	servers []*server.Server
	ended   []*server.Server
	conn    *nats.Conn
	// timeout is how long a request that changes something waits for its response.
	timeout time.Duration

	streams  map[string]*placedStream
	pullers  map[string]*puller
	workers  map[string]*nats.Subscription
	messages map[string]map[uint64]*storedMessage // those that were read, by stream and sequence

	mu     sync.Mutex
	pushed map[string]map[string]bool // the IDs that subscriptions have got, by reader
}

// placedStream is a stream's configuration in the history, and what disturbances have made of it.
type placedStream struct {
	config    *api.StreamConfig
	replicas  int
	store     string // empty: as in the history
	consumers map[string]*api.ConsumerConfig
}

func (s *placedStream) request() *api.StreamConfig {
	c := *s.config
	c.Replicas = s.replicas
	if s.store != "" {
		c.Metadata = map[string]string{metakey.Store: s.store}
		for key, value := range s.config.Metadata {
			c.Metadata[key] = cmp.Or(c.Metadata[key], value)
		}
	}
	return &c
}

var twinConfig = fmt.Sprintf(`
max_payload: %d
server_tags: [%s]
jetstream {}
store_dir: state
storage { default: %[3]s, %[3]s { driver: file, dir: %[3]s }, %[4]s { driver: sqlite, file: %[4]s.db } }
transforms: [
  { name: %s, driver: rule, on: consumer, subjects: ">", config: { rules: [ { headers: { Stamp: '"yes"' } } ] } }
]
`, histories.MaxPayload, histories.ServerTag, histories.MainStore, histories.OtherStore, histories.Transform)

func startTwin(t *testing.T, temper temper, servers int, hasOutages bool) *twin {
	tw := &twin{
		t: t, temper: temper, streams: make(map[string]*placedStream), pullers: make(map[string]*puller),
		workers: make(map[string]*nats.Subscription), messages: make(map[string]map[uint64]*storedMessage),
		pushed: make(map[string]map[string]bool), timeout: natsgo.Patience,
	}
	var routes, urls []string
	for range servers {
		routes = append(routes, freeport.Addr(t))
	}
	for i := range servers {
		o := server.Options{Dir: shortdir.New(t), Listen: freeport.Addr(t), Env: []string{fastpath.Variable + "="}}
		o.Config = fmt.Sprintf("server_name: n%d%s", i, twinConfig)
		if servers > 1 {
			o.Config += fmt.Sprintf(`cluster { name: C, listen: %q, routes: ["nats://%s"] }`,
				routes[i], strings.Join(routes, `", "nats://`))
		}
		if hasOutages {
			o.Config = withFallibleStore(o.Config, o.Dir) + "\nhttp: 127.0.0.1:-1"
		}
		if temper == calm {
			o.Env[0] += "all"
		}
		tw.options = append(tw.options, o)
		tw.servers = append(tw.servers, server.Start(t, o))
		urls = append(urls, "nats://"+o.Listen)
	}
	tw.conn = natsgo.Connect(t, strings.Join(urls, ","), nats.DontRandomize(), nats.MaxReconnects(-1),
		nats.ReconnectWait(20*time.Millisecond), nats.ReconnectJitter(0, 0))
	tw.subscribeToRepublished()
	poll.Until(t, func() error { // the cluster has a leader, which knows all servers
		probe := &api.StreamConfig{Name: "PROBE", Replicas: servers, Storage: api.MemoryStorage}
		return tw.ask("STREAM.CREATE.PROBE", probe, nil, time.Second)
	})
	tw.must("STREAM.DELETE.PROBE", nil, nil)
	return tw
}

func (tw *twin) check(err error) {
	tw.t.Helper()
	if err != nil {
		tw.t.Fatalf("%s twin: %v", tw.temper, err)
	}
}

type object = map[string]any

func encode(v any) []byte {
	if v == nil {
		return nil
	}
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

// apiError is the error in a response.
type apiError struct {
	Code        int `json:"err_code"`
	Description string
}

func (e *apiError) Error() string { return fmt.Sprintf("%s (%d)", e.Description, e.Code) }

// decode reads a response into a value, which may be nil, or returns its error.
func decode(text []byte, into any) error {
	var response struct{ Error *apiError }
	if err := json.Unmarshal(text, &response); err != nil {
		return fmt.Errorf("%q: %w", text, err)
	}
	if response.Error != nil {
		return response.Error
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(text, into)
}

func (tw *twin) ask(endpoint string, request, response any, timeout time.Duration) error {
	m, err := tw.conn.Request("$JS.API."+endpoint, encode(request), timeout)
	if err == nil {
		err = decode(m.Data, response)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", endpoint, err)
	}
	return nil
}

// query is for requests that change nothing, and that their callers repeat.
func (tw *twin) query(endpoint string, request, response any) error {
	return tw.ask(endpoint, request, response, 3*time.Second)
}

// change returns the refusal of a request, or nil. It repeats only a request that no server or store was ready to take.
func (tw *twin) change(endpoint string, request, response any) (refusal *apiError) {
	tw.t.Helper()
	const notAvailable = 10008
	var isInDoubt bool
	poll.Until(tw.t, func() error {
		refusal = nil
		err := tw.ask(endpoint, request, response, tw.timeout)
		if errors.Is(err, nats.ErrTimeout) && tw.timeout == outageTimeout { // its leader has stepped down
			isInDoubt = true
			return err
		}
		isRefused := errors.As(err, &refusal)
		if isInDoubt && strings.Contains(endpoint, ".DELETE.") && refusal.isGone() {
			refusal = nil
			return nil
		}
		if refusal.isOfOutage() || isRefused && refusal.Code == notAvailable {
			isInDoubt = true
			return err
		}
		if errors.Is(err, nats.ErrNoResponders) {
			return err
		}
		if !isRefused {
			tw.check(err)
		}
		return nil
	})
	return refusal
}

func (tw *twin) must(endpoint string, request, response any) {
	tw.t.Helper()
	if refusal := tw.change(endpoint, request, response); refusal != nil {
		tw.check(fmt.Errorf("%s: %w", endpoint, refusal))
	}
}

func (tw *twin) warnings() string {
	var lines []string
	for _, s := range append(tw.ended, tw.servers...) {
		for _, line := range s.Log() {
			if line.Level != "INF" {
				lines = append(lines, line.Raw)
			}
		}
	}
	return strings.Join(lines[max(0, len(lines)-40):], "\n")
}
