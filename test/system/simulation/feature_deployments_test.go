//go:build simulation

package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "deployments", share: 0.25, start: startDeployments,
	covers: []string{"module deployments", "source plugins/deployments/internal/deploy/service.go"},
	config: func(w *world, c *configuration) {
		hook := pick(w.dice("split"), "publish", "ingest")
		c.top = append(c.top, `deployments { rollback_window: "0s" }`)
		// The split is configured, because only built-in drivers can be deployed.
		c.transforms = append(c.transforms,
			`{ name: split, driver: split, subjects: "CARDS.*", except: "$MQTT.>", on: `+hook+` }`)
	},
})

// masks deploys versions of a transform that replaces the card with the version's number.
type masks struct {
	w *world

	mu         sync.Mutex
	latest     int
	everywhere map[int]time.Time // when a version was reported to run on all servers
}

// startDeployments adds a stream whose messages are split in two and masked, while the mask is upgraded.
func startDeployments(w *world, d dice) {
	m := &masks{w: w, everywhere: make(map[int]time.Time)}
	w.await("the first mask", func() error { return m.deploy(d) })
	w.repeat("masks", 2*time.Second, 10*time.Second, func(d dice) {
		_ = m.deploy(d) // it may fail during faults
	})
	w.finally("a deployment", func() error { return m.deploy(d) })
	st := w.addStream(d, jetstream.StreamConfig{Name: "CARDS"})
	st.parts = 2
	st.transformed = m.allows
	st.startPublisher(d)
	st.startReplays(d)
	st.startConsumer(d, "reader")
}

func (m *masks) deploy(d dice) error {
	m.mu.Lock()
	m.latest++
	version := m.latest
	m.mu.Unlock()
	defer m.w.operation("deploy", "mask %d", version)()
	output, err := m.w.command(pick(d, m.w.servers...), "plugin", "deploy", "mask", "--driver", "rule",
		"--on", "ingest", "--subjects", "CARDS.*", "--except", "$MQTT.>",
		"--config", fmt.Sprintf(`{"rules": [{"payload": "json.with({'card': 'mask %d'})"}]}`, version))
	if !strings.Contains(output, fmt.Sprintf(" on %d server", len(m.w.servers))) {
		return cmp.Or(err, errors.New(output))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.everywhere[version] = time.Now()
	return nil
}

// allows reports whether a card is masked by a version that was not replaced everywhere when its message was sent.
func (m *masks) allows(sent time.Time, card string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var version int
	_, err := fmt.Sscanf(card, "mask %d", &version)
	for later, since := range m.everywhere {
		if later > version && since.Before(sent) {
			return false
		}
	}
	return err == nil && version <= m.latest
}
