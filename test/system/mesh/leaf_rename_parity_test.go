//go:build integration

package mesh

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestUnexpectedRenameIsLoggedAndAttractsTraffic(t *testing.T) {
	testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
	script := scriptOption(t, `console.route = JSON.parse; export default (m) => console.route(m.text())`)
	onEitherSide(t, onPublish(`subjects: "up.*", `+script), func(t *testing.T, renaming, far *member) {
		const kept, renamed = `{"subject":"up.b"} `, `{"subject":"up.b"}`
		nc := renaming.Connect()
		sub := natsgo.Subscribe(t, nc, "up.b")
		natsgo.Publish(t, nc, "up.b", kept)
		natsgo.Expect(t, sub, "up.b", kept)
		expectAnnounced(t, nc, far, "up.b")
		for _, publisher := range []*nats.Conn{nc, far.Connect()} {
			natsgo.Publish(t, publisher, "up.a", renamed)
			natsgo.Expect(t, sub, "up.b", renamed)
			far.AwaitLeafInterest("up.*", 1)
		}
		renaming.Reload()
		expectAnnounced(t, nc, far, "up.*", "up.b")
		if n := renaming.Log.Count("Unexpected rename"); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
	})
}

func TestDriverInAProcessAttractsOnlyWhatItMayRename(t *testing.T) {
	t.Parallel()
	c := network(t, nil)
	hub, address := addHub(c, quiet, "")
	spoke := addSpoke(c, quiet, remote(address, ""))
	nc, base := hub.Connect(), hub.Settings.Config
	process := fmt.Sprintf(`subjects: "up.*", process: %q, `, must(os.Executable())(t))
	for _, test := range []struct{ options, want string }{
		{`args: [rule], config {rules: [{subject: "'up.b'"}]}`, "up.*"},
		{`args: [rule], config {rules: [{payload: "'x'"}]}`, ""},
		{`args: [mapping], config {mappings {"*.a": up.b}}`, "up.a"},
		{`config {table: "{}"}`, "up.*"},
	} {
		hub.Settings.Config = base + onPublish(process+test.options)
		hub.Reload()
		expectAnnounced(t, nc, spoke, strings.Fields(test.want)...)
	}
}

// The renaming side cannot answer "no responders": permissions hide responders of the other side from it.
func TestRenameOfAllSubjectsAnswersRequestsLikeAMapping(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		for name, config := range map[string]string{
			"mapping": `mappings {">": ">"}`,
			"transform": onPublish(`subjects: ">", driver: rule
				config {rules: [{when: "subject == 'old'", subject: "'new'"}]}`),
		} {
			t.Run(name, func(t *testing.T) {
				c := network(t, nil)
				_, address := addHub(c, quiet+config, "")
				spoke := addSpoke(c, quiet, remote(address, "deny_imports: [hidden]"))
				spoke.AwaitLeafInterest(">", 1)
				nc := spoke.Connect()
				if _, err := nc.Request("nobody", nil, time.Second); !errors.Is(err, nats.ErrTimeout) {
					t.Errorf("a request without a responder: %v, want a timeout", err)
				}
				must(nc.Subscribe("hidden", func(m *nats.Msg) {
					time.Sleep(time.Second)
					_ = m.Respond([]byte("late")) // a failure shows as a timeout
				}))(t)
				if m := must(nc.Request("hidden", nil, time.Minute))(t); string(m.Data) != "late" {
					t.Errorf("got the response %q", m.Data)
				}
			})
		}
	})
}

func TestWeightsServeAGroupOnBothSidesLikeAMapping(t *testing.T) {
	const weights = `mappings {job.new: [{destination: job.new, weight: 50}, {destination: job.b, weight: 50}]}`
	transforms := map[string]string{
		"transform": `driver: mapping, config {` + weights + "}",
		"script":    scriptOption(t, `export default () => { if (Math.random() < 0.5) return {subject: "job.b"} }`),
	}
	vnet.Test(t, func(t *testing.T) {
		for _, name := range []string{"mapping", "transform", "script"} {
			t.Run(name, func(t *testing.T) {
				if name == "script" {
					testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
				}
				e := startEdgeCluster(t, false)
				if name != "mapping" {
					e.reloadWith(onPublish(`subjects: "job.*", ` + transforms[name]))
				} else {
					for _, s := range e.servers {
						s.Settings.Config = strings.Replace(s.Settings.Config, "mappings {", weights[:len(weights)-1]+"\n", 1)
						s.Reload()
					}
				}
				inCluster := e.join("job.new", "workers")
				must(e.apps[0].ChanQueueSubscribe("job.b", "canary", inCluster))(t)
				other := addSpoke(e.network, quiet, remote(e.address, ""))
				nc := other.Connect()
				must(nc.QueueSubscribeSync("job.new", "workers"))(t)
				expectFlow(t, e.hub, e.nc, nc, "ready")
				e.sync()
				e.publish("job.new", 100)
				e.expectOnce(inCluster, 100)
			})
		}
	})
}
