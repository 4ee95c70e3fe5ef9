//go:build integration

package plugins

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// stampers are where the transform that stamps messages can be.
var stampers = map[string]func(t *testing.T) string{
	"process": func(t *testing.T) string { return fmt.Sprintf("process: %q, args: [stamp]", program(t)) },
	"wasm": func(t *testing.T) string {
		module, err := filepath.Abs("../../../wasm/testdata/stamp.wasm")
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("wasm: %q", module)
	},
}

// stamping is a configuration in which every message gets the header of a version.
func stamping(t *testing.T, place string, version int) string {
	t.Helper()
	return fmt.Sprintf(`transforms: [ {
		name: stamp, %s, config: { version: %d }
		on: publish, subjects: "a.>", on_error: drop, timeout: "30s"
	} ]`, stampers[place](t), version)
}

const (
	swaps      = 10
	publishers = 4
	// fewest is how many messages each publisher sends, however soon the swaps are over.
	fewest = 100
	// window is by how many messages a publisher may be ahead of its receiver. Without a limit, socket buffers would
	// hold more than a slow server delivers before the test's timeout.
	window = 2000
)

// While versions of a transform take each other's place, no message is lost, doubled or out of
// order, each has passed exactly one version, and none an older one than those before it.
func TestHotSwap(t *testing.T) {
	for name, places := range map[string][]string{
		"process to process": {"process"}, "wasm to wasm": {"wasm"}, "process to wasm and back": {"process", "wasm"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testHotSwap(t, func(version int) string { return stamping(t, places[version%len(places)], version) })
		})
	}
}

func testHotSwap(t *testing.T, configuration func(version int) string) {
	s := server.Start(t, server.Options{Config: configuration(0)})
	stop := make(chan struct{})
	var publishing sync.WaitGroup
	var watched []*watcher
	for p := range publishers {
		w := &watcher{subject: fmt.Sprint("a.", p), inFlight: make(chan struct{}, window), ended: make(chan struct{})}
		watched = append(watched, w)
		receiver := natsgo.Connect(t, s.URL(""))
		if _, err := receiver.Subscribe(w.subject, w.take); err != nil {
			t.Fatal(err)
		}
		natsgo.Flush(t, receiver)
		sender := natsgo.Connect(t, s.URL(""))
		publishing.Go(func() { w.publish(sender, stop) })
	}
	began := time.Now()
	for version := 1; version <= swaps; version++ {
		s.Reload(configuration(version))
	}
	close(stop)
	publishing.Wait()
	took, messages := time.Since(began), 0
	for _, w := range watched {
		select {
		case <-w.ended:
		case <-time.After(server.Patience):
			t.Fatalf("%s: messages are missing", w.subject)
		}
		if len(w.faults) > 0 {
			t.Errorf("%s: %d faults, the first is: %s", w.subject, len(w.faults), w.faults[0])
		}
		if w.version != swaps || w.next < fewest {
			t.Errorf("%s: %d messages, the last by version %d", w.subject, w.next, w.version)
		}
		messages += w.next
	}
	t.Logf("%.0f messages a second", float64(messages)/took.Seconds())
}

// watcher publishes numbers and follows them.
type watcher struct {
	subject  string
	inFlight chan struct{}
	err      error
	// The rest belongs to whoever receives, until ended is closed.
	next, version int
	faults        []string
	ended         chan struct{}
}

// last is what the publisher says at the end.
const last = "last"

func (w *watcher) publish(nc *nats.Conn, stop chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			if i >= fewest {
				w.err = nc.Publish(w.subject, []byte(last))
				return
			}
		case w.inFlight <- struct{}{}:
		}
		if w.err = nc.Publish(w.subject, []byte(strconv.Itoa(i))); w.err != nil {
			return
		}
		if i%200 == 0 {
			time.Sleep(time.Millisecond) // others want the processors as well
		}
	}
}

func (w *watcher) take(m *nats.Msg) {
	select {
	case <-w.inFlight:
	default: // it was sent after the swaps
	}
	versions := m.Header.Values("Version")
	if len(versions) != 1 {
		w.fault("%s has passed %d versions", m.Data, len(versions))
		return
	}
	version, _ := strconv.Atoi(versions[0])
	if version < w.version {
		w.fault("%s has passed version %d after %d", m.Data, version, w.version)
	}
	w.version = version
	if string(m.Data) == last {
		close(w.ended)
		return
	}
	if string(m.Data) != strconv.Itoa(w.next) {
		w.fault("%s came instead of %d", m.Data, w.next)
	}
	w.next++
}

func (w *watcher) fault(format string, args ...any) {
	w.faults = append(w.faults, fmt.Sprintf(format, args...))
}

// A message that ends its transform is found among others and left out; they are not.
func TestDeadlyMessage(t *testing.T) {
	for place := range stampers {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			s := server.Start(t, server.Options{Dir: dir, Config: "admin_socket: admin\n" + stamping(t, place, 1)})
			nc := natsgo.Connect(t, s.URL(""))
			all := natsgo.Subscribe(t, nc, ">")
			for _, payload := range []string{"1", "2", deadly, "3", "4"} {
				if err := nc.Publish("a.b", []byte(payload)); err != nil {
					t.Fatal(err)
				}
			}
			for _, payload := range []string{"1", "2", "3", "4"} {
				natsgo.Expect(t, all, "a.b", payload)
			}
			s.WaitFor("transform failed on a message")
			var kept struct {
				Reason  string
				Payload []byte
			}
			output, _ := command(t, dir, "plugin", "quarantine", "--socket", "admin", "transform/stamp")
			if err := json.Unmarshal([]byte(output), &kept); err != nil || string(kept.Payload) != deadly || kept.Reason == "" {
				t.Errorf("quarantine prints\n%s", output)
			}
		})
	}
}
