//go:build integration

package mqtt

import (
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// documentedDeclarations returns the modules block of the reference's section "Storing readings".
func documentedDeclarations(t *testing.T) string {
	t.Helper()
	const begin = "modules { declare"
	page, err := os.ReadFile("../../../docs/reference/mqtt-sessions.md")
	must(t, err)
	_, rest, found := strings.Cut(string(page), begin)
	equal(t, "the page declares streams", found, true)
	block, _, _ := strings.Cut(rest, "```")
	return begin + block
}

func TestDocumentedStreamKeepsEveryAcknowledgedReading(t *testing.T) {
	declarations := documentedDeclarations(t)
	refusing := strings.Replace(declarations, "max_age", "max_msg_size: 1, max_age", 1)
	vnet.Test(t, func(t *testing.T) {
		config, addr := mqttConfig(t, "", "")
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: config + refusing}
		s.Start()
		pump := Open(t, addr, 5, Connect{})
		for i, qos := range []byte{1, 2, 1} {
			equal(t, "the code", pump.Publish(at(qos, "telemetry/pump1", strconv.Itoa(i+1))), 0)
		}
		time.Sleep(5 * time.Second)
		js := streamsOf(t, s.Connect())
		js.awaitReadings(nil)

		s.Settings.Config = config + declarations
		s.Reload()
		time.Sleep(30 * time.Second) // a refused message waits for ack_wait
		state, err := js.KeyValue("state")
		must(t, err)
		poll.Until(t, func() error {
			entry, err := state.Get("pump1")
			if err == nil && string(entry.Value()) != "3" {
				return fmt.Errorf("the state is %q", entry.Value())
			}
			return err
		})
		js.awaitReadings(map[string]string{"readings.pump1": "123"})
	})
}

func TestDocumentedStreamKeepsOnlyTheReadingsOfItsSite(t *testing.T) {
	declarations := documentedDeclarations(t)
	vnet.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		hub := c.Reserve()
		leafAddr := hub.ReserveLeafAddr()
		hub.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf("leafnodes { listen: %q }", leafAddr)}
		hub.Start()
		remote := fmt.Sprintf("leafnodes { remotes: [{ url: %q, deny_imports: %s, deny_exports: %[2]s }] }\n",
			"nats://"+leafAddr, `["$MQTT.>", "readings.>"]`)
		sites := make(map[*testcluster.Server]string)
		for range 2 {
			site := c.Reserve()
			config, addr := mqttConfig(t, "domain: "+site.Name, "")
			site.Settings = testcluster.Settings{Standalone: true, Config: config + remote + declarations}
			site.Start()
			sites[site] = addr
		}
		hub.AwaitLeafs(2)
		time.Sleep(time.Second) // for any interest to cross
		for site, addr := range sites {
			equal(t, "the code", Open(t, addr, 5, Connect{}).Publish(at(1, "telemetry/pump1", site.Name)), 0)
		}
		time.Sleep(time.Second)
		for site := range sites {
			streamsOf(t, site.Connect()).awaitReadings(map[string]string{"readings.pump1": site.Name})
		}
	})
}

// awaitReadings waits until the stream READINGS has exactly these payloads, joined by subject.
func (s streams) awaitReadings(want map[string]string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		got := make(map[string]string)
		for i := range s.info("READINGS").State.Msgs {
			m, err := s.GetMsg("READINGS", i+1)
			must(s.t, err)
			got[m.Subject] += string(m.Data)
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the readings are %q, want %q", got, want)
		}
		return nil
	})
}
