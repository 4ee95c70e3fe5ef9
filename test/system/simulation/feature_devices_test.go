//go:build simulation

package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

var _ = register(&features, feature{
	name: "devices", share: 0.6, needs: []string{"mqtt"},
	config: func(w *world, c *configuration) {
		if !w.uses("client events") {
			c.app = append(c.app, "client_events: [connect, disconnect]")
		}
		c.transforms = append(c.transforms, `{ name: online, driver: online, on: publish
			subjects: ["$CLIENT.CONNECT", "$CLIENT.DISCONNECT"], grants { publish: "online.*" } }`)
	},
})

// This is the cookbook's list of the devices that are online.
var _ = register(&scripts, script{name: "online", handle: func(c call) error {
	var e struct {
		Type     string
		ClientID string `json:"client_id"`
		Replaced bool
	}
	must(json.Unmarshal(c.Payload, &e))
	if strings.HasPrefix(e.ClientID, "device:") && !e.Replaced {
		p := transform.Publication{Subject: []byte("online." + auth.TopicLevel(e.ClientID)), Retain: true}
		if e.Type == "connect" {
			p.Payload = []byte("on")
		}
		c.answer.Publish(c.index, p)
	}
	c.answer.Keep()
	return nil
}})

// startDevices adds devices that come and go. When the faults have ended, the list must have those that are connected.
func startDevices(w *world, l *ledger) {
	var devices []*mqttClient
	for n := range 4 {
		device := w.newMQTTClient(fmt.Sprint("device:", n))
		device.options.SetCleanSession(n%2 == 0)
		devices = append(devices, device)
		w.repeat(device.options.ClientID, time.Second, 15*time.Second, func(d dice) {
			defer w.activity("mqtt")()
			if device.connect() == nil && d.chance(0.4) {
				d.sleep(poll, 3*time.Second)
				device.conn.Disconnect(100)
			}
		})
	}
	w.finally("the list to have the connected devices", l.unlessForfeited(func() error {
		listed, err := w.listedDevices()
		var connected []string
		for _, device := range devices {
			if device.conn != nil && device.conn.IsConnectionOpen() {
				connected = append(connected, device.options.ClientID)
			}
		}
		if err == nil && !slices.Equal(listed, connected) {
			return fmt.Errorf("it has %q, and %q are connected", listed, connected)
		}
		return err
	}))
}

func (w *world) listedDevices() ([]string, error) {
	watcher := w.newMQTTClient("watcher")
	if err := watcher.connect(); err != nil {
		return nil, err
	}
	defer watcher.conn.Disconnect(100)
	var mu sync.Mutex
	isListed := make(map[string]bool)
	err := completed(watcher.conn.Subscribe("online/+", 0, func(_ paho.Client, m paho.Message) {
		mu.Lock()
		defer mu.Unlock()
		isListed[strings.TrimPrefix(m.Topic(), "online/")] = len(m.Payload()) > 0
	}))
	time.Sleep(2 * time.Second)
	mu.Lock()
	defer mu.Unlock()
	maps.DeleteFunc(isListed, func(_ string, is bool) bool { return !is })
	return slices.Sorted(maps.Keys(isListed)), err
}
