//go:build integration

package interop

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// node/events.mjs has the checks. After each restart the API is off until messages have been stored, so the page can
// get those only by resuming.
func TestEventSourceResumesAcrossRestartsInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	api, page := freeport.Addr(t), "http://"+freeport.Addr(t)
	const withoutAPI = "jetstream { store_dir: store }\n"
	withAPI := withoutAPI + fmt.Sprintf("modules { httpapi { listen: %q, allowed_origins: [%q] } }", api, page)
	dir := t.TempDir()
	s := server.Start(t, server.Options{Dir: dir, Config: withAPI})
	if _, err := jetStreamOf(t, s).AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"orders"}}); err != nil {
		t.Fatal(err)
	}
	stored := 0
	urls := map[string]string{"page": page, "events": "http://" + api + "/v1/streams/S/events"}
	runConsoleScript(t, "events.mjs", chromium, urls, func(command, argument string) {
		switch {
		case command == "store":
			count, _ := strconv.Atoi(argument) // the script fails without its messages
			js := jetStreamOf(t, s)
			for range count {
				stored++
				if _, err := js.Publish("orders", fmt.Appendf(nil, "order %d\nof tea", stored)); err != nil {
					t.Fatal(err)
				}
			}
		case command == "stop" && argument == "KILL":
			s.Kill()
		case command == "stop":
			s.Stop()
		case command == "start":
			s = server.Start(t, server.Options{Dir: dir, Config: withoutAPI})
		case command == "reload":
			s.Reload(withAPI)
		}
	})
}

func jetStreamOf(t *testing.T, s *server.Server) nats.JetStreamContext {
	t.Helper()
	js, err := natsgo.Connect(t, s.URL(""), nats.NoReconnect()).JetStream(nats.MaxWait(server.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return js
}
