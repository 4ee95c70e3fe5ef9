//go:build integration

package console

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

type sample struct {
	In       int64 `json:"in_msgs"`
	Out      int64 `json:"out_msgs"`
	InBytes  int64 `json:"in_bytes"`
	OutBytes int64 `json:"out_bytes"`
}

// present returns the newest sample of a server's history.
func (s *site) present() sample {
	s.t.Helper()
	var history struct{ Samples []sample }
	must(s.t, json.Unmarshal([]byte(s.web.Request("GET", "/console/history").Body), &history))
	return history.Samples[len(history.Samples)-1]
}

func TestHistoryCountsClientsButNotTheConsoleItself(t *testing.T) {
	t.Parallel()
	config := loginOn + accounts("")
	s := start(t, config)
	nc := s.client("app")
	sub := natsgo.Subscribe(t, nc, "prices")
	want := sample{}
	for range 3 { // the sessions of each round end with the reload
		for range 5 {
			natsgo.Publish(t, nc, "prices", "1.25")
			expectText(t, sub, "1.25")
		}
		want = sample{want.In + 5, want.Out + 5, want.InBytes + 20, want.OutBytes + 20}
		leaving, staying := s.login("admin"), s.login("admin")
		for _, b := range []*browser{leaving, staying} {
			b.get("cluster/each?endpoint=varz").ok(`"in_client_msgs"`)
		}
		leaving.post("logout", object{}).ok()
		await(t, func() error { return differs(s.present(), want) })
		s.Reload(accounts(""))
		s.awaitConsoleConnections(0)
		s.Reload(config)
		await(t, func() error { return differs(s.present(), want) })
	}
}

func TestHistoryRefusesAnInvalidTime(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	for _, seconds := range []string{"-1", "3601", "1h", "99999999999999999999"} {
		equal(t, seconds, s.web.Request("GET", "/console/history?seconds="+seconds).Status, http.StatusBadRequest)
	}
}
