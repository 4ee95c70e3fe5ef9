//go:build integration

package monitoring

import (
	"encoding/json"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestAccountStatisticsCountStreamTrafficOnce(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: data }\n"})
	nc := natsgo.Connect(t, s.URL(""))
	ask := func(subject, body string) []byte {
		m, err := nc.Request(subject, []byte(body), natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		return m.Data
	}
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	for range 10 {
		ask("S", "x")
	}
	var statz struct {
		Data struct {
			Accounts []struct {
				Sent, Received struct{ Msgs int }
			} `json:"account_statz"`
		}
	}
	err := json.Unmarshal(ask("$SYS.REQ.ACCOUNT.PING.STATZ", ""), &statz)
	if err != nil || len(statz.Data.Accounts) != 1 {
		t.Fatalf("%+v, %v", statz, err)
	}
	// The request for the statistics is counted in them.
	a := statz.Data.Accounts[0]
	if a.Received.Msgs != 12 || a.Sent.Msgs != 11 {
		t.Errorf("after 11 requests and responses: %+v", a)
	}
}
