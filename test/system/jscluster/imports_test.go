//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startWithImports starts three servers on which the account OTHER imports from APP.
func startWithImports(t *testing.T, exports, imports string) *cluster {
	t.Helper()
	c := reserveCluster(t, 3)
	sharing := strings.NewReplacer(
		"APP { ", "APP { exports: ["+exports+"], ", "OTHER { ", "OTHER { imports: ["+imports+"], ")
	for _, s := range c.Servers {
		s.Settings.Config = sharing.Replace(s.Settings.Config)
	}
	return c.start()
}

func TestFastBatchPassesAServiceImport(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithImports(t,
			`{service: "F.x", response_type: stream}`, `{service: {account: APP, subject: "F.x"}, to: f}`)
		app := connect(t, c.Servers[0], "app")
		app.create("F", 3, `,"allow_batched":true`)
		for i, s := range c.Servers { // the leader and the others
			other := connect(t, s, "other")
			other.request("f", "plain")
			responses := other.subscribe("inbox." + s.Name + ".>")
			for seq, operation := range []int{0, 1, 3} { // start, append, and an end that is not stored
				reply := fmt.Sprintf("inbox.%s.b.10.fail.%d.%d.$FI", s.Name, seq+1, operation)
				check(t, other.nc.PublishRequest("f", reply, nil))
			}
			result := fmt.Sprintf(`{"stream":"F","seq":%d,"batch":"b","count":2}`, 3*(i+1))
			for _, want := range []string{`{"type":"ack","seq":0,"msgs":10}`, result} {
				if got := string(other.next(responses).Data); got != want {
					t.Fatalf("%s: got %s, want %s", s.Name, got, want)
				}
			}
		}
		app.awaitMessages("F", 9)
	})
}

func TestMirrorReportsThatFlowControlIsNotImported(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithImports(t, `{service: "$JS.API.>", response_type: stream}, {stream: to}`,
			`{service: {account: APP, subject: "$JS.API.>"}, to: "APP.API.>"}, {stream: {account: APP, subject: to}}`)
		app, other := connect(t, c.Servers[0], "app"), connect(t, c.Servers[1], "other")
		app.create("S", 3, "")
		app.storeWords("S.x", "a")
		app.must("CONSUMER.CREATE.S.c",
			`{"stream_name":"S","config":{"durable_name":"c","deliver_subject":"to","ack_policy":"flow_control"}}`, nil)
		other.createCopy("M", "n3",
			`"mirror":{"name":"S","external":{"api":"APP.API"},"consumer":{"name":"c","deliver_subject":"to"}}`)
		other.awaitInfo("M", "the error", func(i *api.StreamInfo) bool {
			return i.Mirror != nil && i.Mirror.Error != nil && i.Mirror.Error.Code == 10228
		})
	})
}
