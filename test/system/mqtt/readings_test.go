package mqtt

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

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
	refusing := strings.Replace(declarations, "{ name: READINGS, max_age", "{ name: READINGS, max_msg_size: 1, max_age", 1)
	vnet.Test(t, func(t *testing.T) {
		config, addr := mqttConfig(t, "", "")
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: config + refusing}
		s.Start()
		pump := Open(t, addr, 5, Connect{})
		for i, qos := range []byte{1, 2, 1} {
			equal(t, "the code", pump.Publish(at(qos, "telemetry/pump1", strconv.Itoa(i+1))), 0)
		}
		s.Log.Await("Copying is paused")

		s.Settings.Config = config + declarations
		s.Reload()
		js := streamsOf(t, s.Connect())
		state, err := js.KeyValue("state")
		must(t, err)
		poll.Until(t, func() error {
			entry, err := state.Get("pump1")
			if err == nil && string(entry.Value()) != "3" {
				return fmt.Errorf("the state is %q", entry.Value())
			}
			return err
		})
		for sequence := uint64(1); sequence <= 3; sequence++ {
			m, err := js.GetMsg("READINGS", sequence)
			must(t, err)
			equal(t, "the reading", m.Subject+" "+string(m.Data), fmt.Sprint("telemetry.pump1 ", sequence))
		}
	})
}
