//go:build integration

package jscluster

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func startHub(t *testing.T, size int) (hubs []*testcluster.Server, addrs []string) {
	addrs = freeLeafAddrs(size)
	return addHub(t, testcluster.Start(t, testcluster.Options{}), addrs), addrs
}

// holdingLeaf is a leaf node that asks its hub for holds of its own choice.
type holdingLeaf struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

func dialHoldingLeaf(t *testing.T, addr, user string) *holdingLeaf {
	conn, err := vnet.Local().DialContext(t.Context(), "tcp", addr)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = fmt.Fprintf(conn, `CONNECT {"user":%q,"pass":%[1]q,"name":"n","cluster":"N","domain":"d"}`+"\r\n", user)
	check(t, err)
	return &holdingLeaf{t, conn, bufio.NewReader(conn)}
}

func (l *holdingLeaf) send(h peerproto.LeafHold) {
	_, err := l.conn.Write((&peerproto.LeafInfo{Hold: &h}).Line())
	check(l.t, err)
}

// hold returns the hub's reason to refuse, or "".
func (l *holdingLeaf) hold(id int, subjects ...string) string {
	l.send(peerproto.LeafHold{ID: fmt.Sprint(id), Subjects: subjects})
	for {
		line, err := l.lines.ReadString('\n')
		check(l.t, err)
		var info peerproto.LeafInfo
		if document, found := strings.CutPrefix(line, "INFO "); found {
			check(l.t, json.Unmarshal([]byte(document), &info))
		}
		if info.Hold != nil {
			return info.Hold.Error
		}
	}
}

func (c *client) timeToPublish(subject string) time.Duration {
	start := time.Now()
	check(c.t, c.nc.Publish(subject, nil))
	check(c.t, c.nc.Flush())
	return time.Since(start)
}

func TestALeafNodeHoldsOnlyWhatItMayReceive(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hubs, addrs := startHub(t, 2)
		leaf := dialHoldingLeaf(t, addrs[0], "narrow")
		for i, hub := range hubs {
			app, other := connect(t, hub, "app"), connect(t, hub, "other")
			time.Sleep(time.Second) // for the end of the previous hold
			leaf.hold(i, ">")
			took := app.timeToPublish("T") + app.timeToPublish("S.secret") + other.timeToPublish("S.a")
			if took > time.Second {
				t.Errorf("unrelated publishes took %v", took)
			}
			vnet.ExpectDuration(t, 4*time.Second, 6*time.Second, func() { app.timeToPublish("S.a") })
		}
	})
}

func TestRepeatedHoldsTakeALimitedShareOfAPublishersTime(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hubs, addrs := startHub(t, 1)
		leaf, app := dialHoldingLeaf(t, addrs[0], "app"), connect(t, hubs[0], "app")
		var held time.Duration
		for id, start := 0, time.Now(); time.Since(start) < 100*time.Second; id++ {
			leaf.hold(id, ">")
			held += app.timeToPublish("S.a")
			time.Sleep(time.Second)
		}
		if held < 15*time.Second || held > 30*time.Second {
			t.Errorf("the publisher was held for %v of 100 s", held)
		}
	})
}

func TestFrequentShortHoldsAllTakeEffect(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hubs, addrs := startHub(t, 1)
		leaf, app := dialHoldingLeaf(t, addrs[0], "app"), connect(t, hubs[0], "app")
		const length = 200 * time.Millisecond
		for id := range 100 {
			leaf.hold(id, "S.>")
			time.AfterFunc(length, func() { leaf.send(peerproto.LeafHold{ID: fmt.Sprint(id), Release: true}) })
			vnet.ExpectDuration(t, length, 2*length, func() { app.timeToPublish("S.a") })
			time.Sleep(4 * length)
		}
	})
}

func TestAHubSaysWhyItRefusesAHold(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, addrs := startHub(t, 1)
		expect := func(got, want string) {
			t.Helper()
			if got != want {
				t.Fatalf("the hub answers %q, want %q", got, want)
			}
		}
		expect(dialHoldingLeaf(t, addrs[0], "sys").hold(0, ">"), "the system account cannot be held")
		leaf := dialHoldingLeaf(t, addrs[0], "app")
		expect(leaf.hold(0, "a..b"), `invalid subject "a..b"`)
		subjects := make([]string, 5000)
		for i := range subjects {
			subjects[i] = fmt.Sprint(i)
		}
		for range 25 {
			expect(leaf.hold(0, subjects...), "")
		}
		expect(leaf.hold(0, subjects...), "the connection has too many holds")
		time.Sleep(6 * time.Second)
		expect(leaf.hold(0, subjects...), "")
	})
}
