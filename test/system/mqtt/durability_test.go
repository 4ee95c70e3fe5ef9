//go:build integration

package mqtt

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// workload is a publisher and a subscriber that keep their side of the protocol across connections. The number of a
// message is its payload and the publisher's packet identifier. Odd ones have QoS 1, and even ones QoS 2.
type workload struct {
	t          *testing.T
	pub, sub   *Client
	published  int
	open       map[uint16]Packet // the publisher's last packet of each unfinished exchange
	completed  int
	received   map[int]bool
	unreleased map[uint16]bool // the subscriber's identifiers between PUBREC and PUBREL
	pubRecs    []uint16        // those of the current connection, in order
}

// runWorkload calls fault in the middle of the traffic of each round, and checks that every message arrives, those
// with QoS 2 once and with their PUBRELs in order. addr returns the server for the next connection.
func runWorkload(t *testing.T, rounds int, addr func() string, fault func(round int)) {
	w := &workload{t: t, open: map[uint16]Packet{}, received: map[int]bool{}, unreleased: map[uint16]bool{}}
	random := rand.New(rand.NewPCG(25, uint64(rounds)))
	w.connect(addr)
	w.sub.Subscribe("load", 2)
	for round := range rounds {
		w.publish(60)
		pending := len(w.open)
		if w.readPublisher(func() bool { return len(w.open) <= pending/4 }) {
			target := len(w.received) + random.IntN(max(w.completed-len(w.received), 0)+1)
			w.readSubscriber(func() bool { return len(w.received) >= target })
		}
		w.publish(20)
		fault(round)
		w.connect(addr)
	}
	for _, n := range []int{0, 1} { // the last message follows any duplicate
		w.publish(n)
		for attempt := 0; !w.readPublisher(func() bool { return len(w.open) == 0 }) ||
			!w.readSubscriber(func() bool { return len(w.received) == w.published }); attempt++ {
			if attempt == 2 {
				t.Fatalf("%d of %d messages have arrived, and %d are unacknowledged",
					len(w.received), w.published, len(w.open))
			}
			w.connect(addr)
		}
	}
}

// openWhenReady repeats a CONNECT until the servers accept it.
func openWhenReady(t *testing.T, addr func() string, level byte, connect Connect) (c *Client, present bool) {
	t.Helper()
	poll.Until(t, func() error {
		c = Dial(t, addr(), level)
		c.Write(connect.Encode(level))
		ack, err := c.Read()
		if present = ack.Present; err != nil || ack.Code != 0 {
			c.Conn.Close()
			return fmt.Errorf("CONNACK %v, %v", ack, err)
		}
		return nil
	})
	return c, present
}

func (w *workload) connect(addr func() string) {
	resumed := w.pub != nil
	if resumed {
		w.pub.Conn.Close()
		w.sub.Conn.Close()
	}
	w.pubRecs = nil
	var subPresent, pubPresent bool
	w.sub, subPresent = openWhenReady(w.t, addr, 5, persistent("subscriber"))
	w.pub, pubPresent = openWhenReady(w.t, addr, 4, persistent("publisher"))
	if resumed && (!subPresent || !pubPresent) {
		w.t.Fatal("a session is lost")
	}
	for _, id := range slices.Sorted(maps.Keys(w.open)) {
		p := w.open[id]
		p.Dup = true
		w.send(w.pub, p)
	}
}

// send ignores errors, since the next read reports them.
func (w *workload) send(c *Client, p Packet) { _, _ = c.Conn.Write(p.Encode(c.Level)) }

func (w *workload) publish(n int) {
	for range n {
		w.published++
		p := at(byte(2-w.published%2), "load", strconv.Itoa(w.published))
		p.ID = uint16(w.published)
		w.open[p.ID] = p
		w.send(w.pub, p)
	}
}

// readPublisher handles packets until a condition holds, and reports false if the connection ends first.
func (w *workload) readPublisher(done func() bool) bool {
	for !done() {
		p, err := w.pub.Read()
		switch {
		case err != nil:
			w.t.Logf("publisher: %v", err)
			return false
		case p.Type == PUBREC:
			w.open[p.ID] = Packet{Type: PUBREL, ID: p.ID}
			w.send(w.pub, w.open[p.ID])
		default:
			delete(w.open, p.ID)
			w.completed++
		}
	}
	return true
}

func (w *workload) readSubscriber(done func() bool) bool {
	for !done() {
		p, err := w.sub.Read()
		n, _ := strconv.Atoi(p.Payload)
		switch {
		case err != nil || p.Type == DISCONNECT:
			w.t.Logf("subscriber: %v, %v", p, err)
			return false
		case p.Type == PUBREL:
			if i := slices.Index(w.pubRecs, p.ID); i > 0 {
				w.t.Fatalf("PUBREL %d has overtaken PUBREL %d", p.ID, w.pubRecs[0])
			} else if i == 0 {
				w.pubRecs = w.pubRecs[1:]
			}
			delete(w.unreleased, p.ID)
			w.send(w.sub, Packet{Type: PUBCOMP, ID: p.ID})
		case p.QoS == 1:
			w.received[n] = true
			w.send(w.sub, Packet{Type: PUBACK, ID: p.ID})
		default:
			if !w.unreleased[p.ID] { // else it is a retransmission
				if w.received[n] {
					w.t.Fatalf("QoS 2 message %d has arrived twice: %v", n, p)
				}
				w.received[n], w.unreleased[p.ID] = true, true
			}
			w.pubRecs = append(w.pubRecs, p.ID)
			w.send(w.sub, Packet{Type: PUBREC, ID: p.ID})
		}
	}
	return true
}

// mqttConfig returns the options and the MQTT address of a server. It has JetStream unless jetstream is "none".
func mqttConfig(t *testing.T, jetstream, mqttOptions string) (config, addr string) {
	addr = freeport.Addr(t)
	config = fmt.Sprintf("mqtt { listen: %q\n%s }\n", addr, mqttOptions)
	if jetstream != "none" {
		config += fmt.Sprintf("jetstream { store_dir: %q\n%s }\n", t.TempDir(), jetstream)
	}
	return config, addr
}

func TestMessagesSurviveFaults(t *testing.T) { vnet.Test(t, testMessagesSurviveFaults) }

func testMessagesSurviveFaults(t *testing.T) {
	t.Run("lost connections and restarts on a SQLite store", func(t *testing.T) {
		config, addr := mqttConfig(t, "", "")
		config += fmt.Sprintf("storage { db { driver: sqlite, file: %q } }", filepath.Join(t.TempDir(), "mqtt.db"))
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: config}
		s.Drivers = new(testcluster.Drivers(sqlite.Driver{}))
		s.Start()
		Open(t, addr, 4, Connect{}).Publish(retainedAt(1, "kept", "x"))
		runWorkload(t, testsize.Pick(2, 40), func() string { return addr }, func(round int) {
			if round%2 == 1 {
				s.Stop()
				s.Start()
			}
		})
		c := Open(t, addr, 4, Connect{})
		c.Subscribe("kept", 0)
		c.Receive("kept", "x")
	})
	t.Run("power loss", func(t *testing.T) {
		config, addr := mqttConfig(t, "none", "")
		dir := t.TempDir()
		config += fmt.Sprintf("jetstream { store_dir: %q }", dir)
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: config}
		disk := faulty.New()
		boot := func() {
			s.Drivers = new(testcluster.Drivers())
			i := slices.IndexFunc(s.Drivers.Storage, func(d storage.Driver) bool { return d.Describe().Name == "file" })
			s.Drivers.Storage[i] = file.Driver{Disk: disk}
			s.Start()
		}
		boot()
		runWorkload(t, testsize.Pick(6, 60), func() string { return addr }, func(round int) {
			catalogue := filepath.Join(dir, "trellis.catalogue") // is on the real disk, where Stop may still change it
			before, err := os.ReadFile(catalogue)
			must(t, err)
			disk = disk.Crash([]faulty.Loss{faulty.LoseUnsynced(), faulty.LoseSome(uint64(round))}[round%2])
			s.Stop()
			must(t, os.WriteFile(catalogue, before, 0o600))
			boot()
		})
	})
}

func TestMessagesSurviveKills(t *testing.T) {
	t.Parallel()
	config, addr := mqttConfig(t, "", "")
	options := server.Options{Config: "server_name: mq1\n" + config}
	s := server.Start(t, options)
	runWorkload(t, testsize.Pick(3, 30), func() string { return Addr(s) }, func(int) {
		s.Kill()
		s = server.Start(t, options)
	})
	equal(t, "address", Addr(s), addr)
}
