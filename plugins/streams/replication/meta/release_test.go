package meta

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// fromThisRelease encodes a status for a puppet.
func fromThisRelease(s status) []byte {
	s.Release = buildinfo.ComingVersion
	return encoded(s)
}

// statusOf returns the status of a server as releases 0.8 to 0.11 send it, with further fields.
func statusOf(server string, cluster ID, fields string) []byte {
	if cluster != (ID{}) {
		fields += fmt.Sprintf(`"cluster_id":%q,`, cluster)
	}
	return fmt.Appendf(nil, `{%s"info":{"name":%q,"cluster":"A","level":5,"incarnation":7}}`, fields, server)
}

// tell sends a status from a puppet to servers, once its links are up.
func (c *testCluster) tell(puppet *transport.Transport, servers string, status []byte) {
	c.t.Helper()
	for _, name := range letters(servers) {
		c.within(10*time.Second, "the link", func() bool { return puppet.Up(name) })
		puppet.Notify(name, statusMethod, status)
	}
}

func TestServerOfAnOldReleaseIsRefusedUntilItsUpgrade(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a, old := c.servers["a"], c.puppet("c")
		c.tell(old, "ab", statusOf("c", a.ID(), ""))
		pass(15 * time.Minute) // a link that is merely down would expire, and begin again
		wantText(t, a.Refusal(), "older than release 0.12: c. Upgrade all servers to 0.12 first, or stop all servers")
		c.logged(2, "Refusing a JetStream server")
		if len(a.Servers()) != 2 || a.network.Up("c") || len(old.Peers()) > 0 {
			t.Errorf("the members are %+v, and the old server has links to %v", a.Servers(), old.Peers())
		}
		c.assigned(a.Create(t.Context(), stream("S", 2), ""))

		c.routes.Leave("c")
		old.Close()
		c.within(time.Minute, "the end of the refusal", func() bool { return a.Refusal() == nil })
		c.start("c")
		c.awaitMembers()
	})
}

func TestNewServersFoundNoClusterBesideAnOldOne(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.changeTopology("ab", func(t *Topology) { t.Peers = append(t.Peers, "c") }) // its routes stay
		old := c.puppet("c")
		c.start("ab")
		c.tell(old, "ab", statusOf("c", ID{1}, ""))
		pass(time.Minute)
		a := c.servers["a"]
		if a.ID() != (ID{}) {
			t.Errorf("a is in the cluster %v", a.ID())
		}
		wantText(t, *a.bootstrap.obstacle.Load(), "older than release 0.12: c")
	})
}

func TestNoServerIsRefusedOnAGuess(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a, released := c.servers["a"], c.puppet("c")
		pass(time.Minute) // it is slow to send any status
		c.tell(released, "ab", statusOf("c", ID{}, `"greeting":true,`))
		pass(time.Minute) // that is the first status of 0.12 with a damaged cluster ID
		c.tell(released, "ab", statusOf("c", a.ID(), `"stream_usage":true,`))
		c.soon("its joining", func() bool {
			return slices.ContainsFunc(a.Servers(), func(s Server) bool { return s.Name == "c" })
		})
		c.logged(0, "Refusing a JetStream server")
	})
}

func TestOldServerWithoutAClusterIsRefusedAfterItsGreeting(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		old := c.puppet("c")
		pass(time.Minute) // so it has missed the first status of each server
		old.OnNotify(statusMethod, func(from string, _ []byte) { old.Notify(from, statusMethod, statusOf("c", ID{}, "")) })
		c.tell(old, "a", statusOf("c", ID{}, `"greeting":true,`))
		c.soon("the refusal", func() bool { return c.servers["a"].Refusal() != nil })
	})
}
