//go:build integration

package mesh

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func call(t *testing.T, nc *nats.Conn, subject, body string) object {
	t.Helper()
	return decodeObject(t, must(nc.Request(subject, []byte(body), testcluster.Patience))(t).Data)
}

// domains starts a hub and a spoke with the JetStream domains hub and edge.
func domains(t *testing.T) (c *testcluster.Cluster, hub, spoke *member) {
	c = network(t, nil)
	hub, address := addHub(c, "jetstream { domain: hub }", "")
	spoke = addSpoke(c, "jetstream { domain: edge }", remote(address, ""))
	spoke.AwaitLeafInterest("$JS.hub.API.INFO", 1)
	hub.AwaitLeafInterest("$JS.edge.API.INFO", 1)
	expectFlow(t, spoke, spoke.Connect(), hub.Connect(), "ready")
	return c, hub, spoke
}

func TestDomains(t *testing.T) { vnet.Test(t, testDomains) }

func testDomains(t *testing.T) {
	_, _, spoke := domains(t)
	nc := spoke.Connect()
	far := must(jetstream.NewWithDomain(nc, "hub", jetstream.WithDefaultTimeout(testcluster.Patience)))(t)
	t.Run("spec 07 #105 the prefix selects the domain", func(t *testing.T) {
		has(t, call(t, nc, "$JS.hub.API.INFO", ""), "domain", "hub")
		has(t, call(t, nc, "$JS.API.INFO", ""), "domain", "edge")
		spoke.AwaitLeafInterest("$JS.API.>", 0)
	})
	t.Run("spec 07 #106 an unknown domain", func(t *testing.T) {
		if _, err := nc.Request("$JS.other.API.INFO", nil, testcluster.Patience); !errors.Is(err,
			nats.ErrNoResponders) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("spec 07 #107 acknowledgements name the domain", func(t *testing.T) {
		call(t, nc, "$JS.hub.API.STREAM.CREATE.S", `{"name":"S"}`)
		has(t, call(t, nc, "S", "x"), "domain", "hub", "seq", 1)
	})
	t.Run("spec 07 #108 buckets are reached by the prefix", func(t *testing.T) {
		must(far.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B"}))(t)
		must(far.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OBJ_O", Subjects: []string{"$OBJ.O.>"}}))(t)
		has(t, call(t, nc, "$JS.hub.API.$KV.B.key", "x"), "stream", "KV_B")
		has(t, call(t, nc, "$JS.hub.API.$OBJ.O.C.x", "x"), "stream", "OBJ_O")
		if _, err := nc.Request("$KV.B.key", nil, testcluster.Patience); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("without the prefix: %v", err)
		}
	})
}

func TestDefaultDomain(t *testing.T) { vnet.Test(t, testDefaultDomain) }

func testDefaultDomain(t *testing.T) {
	for _, domain := range []string{"hub", ""} {
		t.Run("domain "+domain, func(t *testing.T) {
			c, setting := network(t, nil), fmt.Sprintf(`default_js_domain { "$G": %q }`, domain)
			config, subject := "jetstream { domain: hub }", "$JS.hub.API.INFO"
			if domain == "" {
				config, subject = "jetstream {}\n"+setting, "$JS.API.>"
			}
			_, address := addHub(c, config, "")
			spoke := addSpoke(c, setting, remote(address, ""))
			spoke.AwaitLeafInterest(subject, 1)
			has(t, call(t, spoke.Connect(), "$JS.API.INFO", ""), "streams", 0, "error", nil)
		})
	}
}

func TestCopiesResumeAfterAnOutage(t *testing.T) { vnet.Test(t, testCopiesResumeAfterAnOutage) }

func testCopiesResumeAfterAnOutage(t *testing.T) {
	c, hub, spoke := domains(t)
	center, edge := hub.Connect(), spoke.Connect()
	const upstream = `{"name":"S","external":{"api":"$JS.hub.API"}}`
	call(t, center, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
	call(t, edge, "$JS.API.STREAM.CREATE.M", `{"name":"M","storage":"memory","mirror":`+upstream+`}`)
	call(t, edge, "$JS.API.STREAM.CREATE.C", `{"name":"C","storage":"memory","sources":[`+upstream+`]}`)
	sent := 0
	publish := func() {
		for range 20 {
			sent++
			call(t, center, "S", strconv.Itoa(sent))
		}
	}
	await := func(messages int, failure string) {
		t.Helper()
		poll.Until(t, func() error {
			for _, name := range []string{"M", "C"} {
				info := call(t, edge, "$JS.API.STREAM.INFO."+name, "")
				state := fmt.Sprint(info["mirror"], info["sources"])
				if info["state"].(object)["messages"] != float64(messages) || !strings.Contains(state, failure) ||
					failure == "" && (strings.Contains(state, "error:") || !strings.Contains(state, "lag:0")) {
					return fmt.Errorf("%s has %v and %s", name, info["state"], state)
				}
			}
			return nil
		})
	}
	publish()
	await(sent, "")
	link := c.Link(hub, spoke)
	link.Cut()
	publish()
	await(20, "the leaf node connection is down")
	link.Heal()
	await(sent, "")
	js := must(jetstream.New(edge, jetstream.WithDefaultTimeout(testcluster.Patience)))(t)
	for _, name := range []string{"M", "C"} {
		stream := must(js.Stream(t.Context(), name))(t)
		for seq := 1; seq <= sent; seq++ {
			if m := must(stream.GetMsg(t.Context(), uint64(seq)))(t); string(m.Data) != strconv.Itoa(seq) ||
				m.Subject != "S" {
				t.Fatalf("message %d of %s is %q on %s", seq, name, m.Data, m.Subject)
			}
		}
	}
}
