package system

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/session"
)

func connsReport(id, account string, n int64) []byte {
	return fmt.Appendf(nil, `{"server":{"id":%q},"acc":%q,"conns":%d,"leafnodes":0}`, id, account, n)
}

func TestRemoteCountsFollowRandomReports(t *testing.T) {
	t.Parallel()
	random, now := rand.New(rand.NewPCG(1, 2)), time.Unix(0, 0)
	applied := map[string]session.RemoteConnections{}
	table := newPeerTable("C", func(account string, r session.RemoteConnections) { applied[account] = r })
	latest, departed := map[[2]string]connectionCount{}, map[string]time.Time{}
	for step := range 5000 {
		id, account := string(rune('A'+random.IntN(5))), fmt.Sprint("acc", random.IntN(2))
		switch random.IntN(8) {
		case 0:
			table.depart(id, now)
			departed[id] = now
			delete(latest, [2]string{id, "acc0"})
			delete(latest, [2]string{id, "acc1"})
		case 1:
			table.readmit(id)
			delete(departed, id)
		case 2:
			now = now.Add(time.Duration(random.IntN(100)) * time.Second)
			table.expire(now)
		default:
			n := random.Int64N(4)
			r, err := parseReport(connsReport(id, account, n))
			if err != nil {
				t.Fatal(err)
			}
			table.record(r, now)
			if at, left := departed[id]; id != "C" && (!left || now.Sub(at) > peerLifetime) {
				latest[[2]string{id, account}] = connectionCount{n, 0, now}
			}
		}
		var want session.RemoteConnections
		for key, count := range latest {
			if key[1] == account && now.Sub(count.lastSeen) <= peerLifetime {
				if want.Total += count.n; key[0] < "C" {
					want.Senior += count.n
				}
			}
		}
		if applied[account] != want {
			t.Fatalf("step %d: %s has %+v, want %+v", step, account, applied[account], want)
		}
	}
}

func TestPeerWithTheNameOfANewOneCountsWhileItReports(t *testing.T) {
	t.Parallel()
	var connections int64
	table := newPeerTable("own", func(_ string, r session.RemoteConnections) { connections = r.Total })
	report := func(id, cluster string) (discovered bool) {
		r := &peerReport{Account: "APP", Connections: 1}
		r.Server.ID = id
		r.Server.Name = "twin"
		r.Server.Cluster = cluster
		return table.record(r, time.Unix(0, 0))
	}
	expect := func(when string, n int) {
		t.Helper()
		if len(table.list()) != n || connections != int64(n) {
			t.Errorf("%s: %d connections on %+v, want %d", when, connections, table.list(), n)
		}
	}
	report("old", "A")
	report("elsewhere", "B")
	report("new", "A")
	if doubted := table.doubtEarlierRuns("new"); len(doubted) != 1 || doubted[0] != "old" {
		t.Fatalf("doubted %q", doubted)
	}
	report("old", "A")
	table.replace("old")
	expect("after a report during the probe", 3)
	table.doubtEarlierRuns("new")
	table.replace("old")
	expect("after a probe without an answer", 2)
	if report("old", "A") {
		t.Error("a late report passes for a new server")
	}
	expect("after a late report", 3)
}

func FuzzPeerReport(f *testing.F) {
	f.Add(connsReport("A", "APP", 2))
	f.Add(connsReport("A", "APP", -1))
	f.Add([]byte(`{"server":{"id":"A"},"statsz":{}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := parseReport(body)
		if err != nil {
			return
		}
		var last session.RemoteConnections
		table := newPeerTable("own", func(_ string, remote session.RemoteConnections) { last = remote })
		if table.record(r, time.Time{}); last.Senior < 0 || last.Total < last.Senior {
			t.Errorf("counts %+v", last)
		}
		if table.depart(r.Server.ID, time.Time{}); last.Total != 0 || len(table.list()) != 0 {
			t.Errorf("after the departure: %+v, %v", last, table.list())
		}
	})
}
