//go:build integration

package crowd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// meter is a transform that the server takes for one that only computes. It counts its work, and calls compute with
// the number of messages so far.
type meter struct {
	compute func(messages int)

	mu                      sync.Mutex
	messages, running, peak int
}

func (*meter) Describe() transform.Description {
	return transform.Description{
		Name: "meter", Hooks: transform.OnPublish | transform.OnDeliver, Reads: transform.Payload,
		Options: option.NewTable(),
	}
}

func (m *meter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return m, nil
}

func (*meter) Close(context.Context) error { return nil }

func (m *meter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	m.mu.Lock()
	m.messages += len(batch.Messages)
	m.running++
	m.peak = max(m.peak, m.running)
	messages := m.messages
	m.mu.Unlock()

	m.compute(messages)
	for range batch.Messages {
		answer.Keep()
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.running--
	return nil
}

func (m *meter) counts() (messages, peak int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.messages, m.peak
}

func (m *meter) awaitMoreThan(t *testing.T, limit int) {
	poll.Until(t, func() error {
		if messages, _ := m.counts(); messages <= limit {
			return fmt.Errorf("the transform has got %d messages", messages)
		}
		return nil
	})
}

// shop is a server whose orders pass a meter.
type shop struct {
	*testcluster.Server
	t                       *testing.T
	mqttAddr, webSocketAddr string
	orders                  *nats.Subscription
}

// startShop puts the transform of a kind, if there is one, in front of the meter.
func startShop(t *testing.T, m transform.Driver, hook string, k kind) *shop {
	s := &shop{Server: testcluster.Start(t, testcluster.Options{}).Reserve(), t: t}
	s.mqttAddr = freeport.Addr(t)
	s.webSocketAddr = freeport.Addr(t)
	s.Drivers = new(testcluster.Drivers())
	s.Drivers.Transform = append(s.Drivers.Transform, m)
	s.Settings.Standalone = true
	s.Settings.Config = fmt.Sprintf(`jetstream { store_dir: %q }, mqtt { listen: %q }
		websocket { listen: %q, no_tls: true }
		transforms: [ %s { name: meter, driver: meter, on: %s, subjects: "orders.>" } ]`,
		t.TempDir(), s.mqttAddr, s.webSocketAddr, k.entry(t, hook), hook)
	s.Start()

	nc := s.Connect()
	var err error
	s.orders, err = nc.SubscribeSync("orders.>")
	must(t, err)
	must(t, s.orders.SetPendingLimits(-1, -1))
	must(t, nc.Flush())
	return s
}

// expectOrders checks that the orders of each sender have arrived in sequence.
func (s *shop) expectOrders(senders, orders int, k kind) {
	next := make(map[string]int)
	for range senders * orders {
		m, err := s.orders.NextMsg(testcluster.Patience)
		must(s.t, err)
		order := string(m.Data)
		if !strings.Contains(order, fmt.Sprintf(`"#%d"`, next[m.Subject])) || k.masks == strings.Contains(order, card) {
			s.t.Fatalf("order %d on %s is %s", next[m.Subject], m.Subject, order)
		}
		next[m.Subject]++
	}
}

const card = "4111"

func ordersOf(n, padding int) (orders []string) {
	for i := range n {
		orders = append(orders, fmt.Sprintf(`{"id":"#%d","card":%q,"note":%q}`, i, card, strings.Repeat("x", padding)))
	}
	return orders
}

// A kind is a built-in kind of transform.
type kind struct {
	name, options string // options has %q for the file, if there is one
	file, text    string
	masks         bool
}

var kinds = []kind{
	{name: "compiled"},
	{name: "rule", masks: true, options: `driver: rule, config { rules: [{ payload: 'json.without("card")' }] }`},
	{name: "schema", options: "driver: schema, config { file: %q }", file: "order.json", text: `{"required":["id"]}`},
	{
		name: "script", masks: true, options: "script: %q", file: "mask.js",
		text: `export default msg => ({ json: { ...msg.json(), card: "***" } })`,
	},
}

func (k kind) entry(t *testing.T, hook string) string {
	options := k.options
	if options == "" {
		return ""
	}
	if k.file != "" {
		path := filepath.Join(t.TempDir(), k.file)
		must(t, os.WriteFile(path, []byte(k.text), 0o600))
		options = fmt.Sprintf(options, path)
	}
	return fmt.Sprintf(`{ name: first, on: %s, subjects: "orders.>", %s },`, hook, options)
}

// A sender connects, and returns the function with which that quiet connection sends orders in one write.
type sender struct {
	name    string
	connect func(s *shop, id string) func(orders []string)
}

var senders = []sender{
	{"NATS", func(s *shop, id string) func([]string) {
		c := wire.Ready(s.t, s.Addr)
		return func(orders []string) { c.Send(publishAll("orders."+id, orders)) }
	}},
	{"MQTT", func(s *shop, id string) func([]string) {
		c := mqtt.Open(s.t, s.mqttAddr, 5, mqtt.Connect{ID: id})
		for range 20 { // CONNECT keeps it from the poller for some reads
			c.Ping()
		}
		return func(orders []string) {
			var packets []byte
			for _, order := range orders {
				packets = append(packets, mqtt.Packet{Topic: "orders/" + id, Payload: order}.Encode(5)...)
			}
			c.Write(packets)
		}
	}},
	{"WebSocket", func(s *shop, id string) func([]string) {
		conn, _, _, err := ws.Dial(s.t.Context(), "ws://"+s.webSocketAddr)
		must(s.t, err)
		s.t.Cleanup(func() { conn.Close() })
		send := func(text string) {
			frame, err := ws.CompileFrame(ws.MaskFrame(ws.NewBinaryFrame([]byte(text))))
			must(s.t, err)
			_, err = conn.Write(frame)
			must(s.t, err)
		}
		send(`CONNECT {"verbose":false}` + "\r\nSUB ready 1\r\n" + wire.Pub("ready", ""))
		for received := ""; !strings.Contains(received, "MSG ready"); {
			var buffer [4096]byte
			n, err := conn.Read(buffer[:])
			must(s.t, err)
			received += string(buffer[:n])
		}
		return func(orders []string) { send(publishAll("orders."+id, orders)) }
	}},
}

func publishAll(subject string, orders []string) string {
	var text strings.Builder
	for _, order := range orders {
		text.WriteString(wire.Pub(subject, order))
	}
	return text.String()
}

// A burst is what each connection of a crowd sends at once.
type burst struct {
	name            string
	orders, padding int
	// The first calls take timePerCall each. Those with more than allowed messages in all must not delay others.
	timePerCall time.Duration
	allowed     int
}

var bursts = []burst{
	{name: "many orders", orders: 400, padding: 20, allowed: 32},
	{name: "a small read", orders: 50, allowed: 32},
	{name: "a large order", orders: 1, padding: 20_000, allowed: 1},
	{name: "a slow order", orders: 1, timePerCall: 15 * time.Millisecond, allowed: 8},
}

func TestGeneratedBurstsDelayNoIdleClient(t *testing.T) {
	t.Parallel()
	for i, b := range bursts {
		for j, from := range senders {
			for h, hook := range []string{"publish", "deliver"} {
				for n, k := range kinds {
					isChosen := n == (i+j+h)%3 // never the script, whose runtime takes seconds to compile
					if !isChosen && !testsize.Extended() {
						continue
					}
					t.Run(strings.Join([]string{b.name, from.name, hook, k.name}, "/"), func(t *testing.T) {
						t.Parallel()
						b.run(t, from, hook, k)
					})
				}
			}
		}
	}
}

// run lets the work of the burst last until an idle client has got its PONG.
func (b burst) run(t *testing.T, from sender, hook string, k kind) {
	const crowd = 12
	sent, endSending := context.WithCancel(t.Context())
	answered, endWork := context.WithCancel(t.Context())
	m := &meter{compute: func(messages int) {
		<-sent.Done() // the other connections become readable together
		time.Sleep(b.timePerCall)
		if messages > b.allowed {
			<-answered.Done()
		}
	}}
	defer endSending()
	defer endWork()
	s := startShop(t, m, hook, k)
	idle := wire.Ready(t, s.Addr)
	var sends []func([]string)
	for i := range crowd {
		sends = append(sends, from.connect(s, fmt.Sprint("c", i)))
	}

	sends[0](ordersOf(b.orders, b.padding))
	m.awaitMoreThan(t, 0)
	for _, send := range sends[1:] {
		send(ordersOf(b.orders, b.padding))
	}
	endSending()
	m.awaitMoreThan(t, b.allowed)
	idle.Sync()
	endWork()
	s.expectOrders(crowd, b.orders, k)
}

// slowYielder is a meter that takes one message at a time, as a script does.
type slowYielder struct{ meter }

func (y *slowYielder) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return y, nil
}

func (y *slowYielder) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for n := 0; n < len(batch.Messages) && !answer.Yield(); n++ {
		_ = y.meter.Transform(ctx, &transform.Batch{Messages: batch.Messages[n : n+1]}, answer) // it never fails
	}
	return nil
}

func TestAFewSlowOrdersInOneReadDelayNoIdleClient(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			answered, endWork := context.WithCancel(t.Context())
			defer endWork()
			y := &slowYielder{meter{compute: func(messages int) {
				time.Sleep(5 * time.Millisecond)
				if messages > 1 {
					<-answered.Done()
				}
			}}}
			s := startShop(t, y, hook, kinds[0])
			idle := wire.Ready(t, s.Addr)
			senders[0].connect(s, "c")(ordersOf(10, 0))
			y.awaitMoreThan(t, 1)
			idle.Sync()
			endWork()
			s.expectOrders(1, 10, kinds[0])
		})
	}
}

// More running goroutines than processors would make every other goroutine wait for a whole round of them.
func TestBurstsRunOneForEachProcessor(t *testing.T) {
	for _, hook := range []string{"publish", "deliver"} {
		t.Run(hook, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const orders = 2 * 256 // whole batches
				processors := runtime.GOMAXPROCS(0)
				m := &meter{compute: func(int) { time.Sleep(5 * time.Millisecond) }}
				s := startShop(t, m, hook, kinds[0])
				var sends []func([]string)
				for i := range processors + 8 {
					sends = append(sends, senders[0].connect(s, fmt.Sprint("c", i)))
				}
				for _, send := range sends {
					send(ordersOf(orders, 0))
				}
				s.expectOrders(len(sends), orders, kinds[0])
				if _, peak := m.counts(); peak != processors {
					t.Errorf("%d calls ran at once on %d processors", peak, processors)
				}
			})
		})
	}
}
