//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// metaCluster is a set of real servers. Its streams are in an account that no frontend serves.
type metaCluster struct {
	*testcluster.Cluster
	t    *testing.T
	dirs map[*testcluster.Server]string
}

const unservedAccount = "UNSERVED"

// reserveMeta returns servers that list each other as routes, and are not started. Each gets one of the configurations.
func reserveMeta(t *testing.T, configs ...string) *metaCluster {
	t.Helper()
	root := t.TempDir() // removed after the servers have stopped
	c := &metaCluster{testcluster.Start(t, testcluster.Options{}), t, map[*testcluster.Server]string{}}
	for _, config := range configs {
		s := c.Reserve()
		c.dirs[s] = root + "/" + s.Name
		s.Settings.Config = fmt.Sprintf("jetstream { store_dir: %q, max_file: 1GB, max_mem: 1GB }\n%s",
			c.dirs[s], config)
	}
	c.route(c.Servers...)
	return c
}

// route makes the servers list each other, and nobody else.
func (c *metaCluster) route(servers ...*testcluster.Server) {
	for _, s := range servers {
		s.Settings.Routes = nil
		for _, other := range servers {
			s.Settings.Routes = append(s.Settings.Routes, other.RouteURL())
		}
	}
}

// startMeta returns a cluster whose servers are all current voters.
func startMeta(t *testing.T, configs ...string) *metaCluster {
	t.Helper()
	c := reserveMeta(t, configs...)
	for _, s := range c.Servers {
		s.Start()
	}
	c.settle(c.Servers...)
	return c
}

func metaOf(s *testcluster.Server) *meta.Cluster { return s.Replication().Meta }

// settle waits until the given servers are current voters of one group and see each other, and returns their leader.
func (c *metaCluster) settle(servers ...*testcluster.Server) (leader *testcluster.Server) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		i := slices.IndexFunc(servers, func(s *testcluster.Server) bool { return metaOf(s).IsLeader() })
		if i < 0 {
			return fmt.Errorf("no leader: %+v", metaOf(servers[0]).Status())
		}
		leader = servers[i]
		status, known := metaOf(leader).Status(), metaOf(leader).Servers()
		for _, s := range servers {
			m, votes := metaOf(s), false
			for _, member := range status.Members {
				votes = votes || member.Member == m.Status().Self && member.Voter
			}
			online := slices.ContainsFunc(known, func(k meta.Server) bool { return k.Name == s.Name && k.Online })
			if !m.Current() || m.Leader() != leader.Name || !votes || !online {
				return fmt.Errorf("%s has not settled: %+v; the leader has %+v", s.Name, m.Status(), status)
			}
		}
		return nil
	})
	return leader
}

func (c *metaCluster) others(but ...*testcluster.Server) []*testcluster.Server {
	return slices.DeleteFunc(slices.Clone(c.Servers), func(s *testcluster.Server) bool {
		return slices.Contains(but, s)
	})
}

func (c *metaCluster) wipe(s *testcluster.Server) {
	c.t.Helper()
	s.Stop()
	if err := os.RemoveAll(c.dirs[s]); err != nil {
		c.t.Fatal(err)
	}
}

func (c *metaCluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), testcluster.Patience)
	c.t.Cleanup(cancel)
	return ctx
}

func spec(name string, replicas int) meta.Spec {
	return meta.Spec{
		Account: unservedAccount, Name: name, Subjects: []string{name + ".>"}, Replicas: replicas, Config: []byte("{}"),
	}
}

func (c *metaCluster) create(on *testcluster.Server, s meta.Spec) *meta.Assignment {
	c.t.Helper()
	a, err := metaOf(on).Create(c.context(), s, "")
	if err != nil {
		c.t.Fatalf("creating %s on %s: %v", s.Name, on.Name, err)
	}
	return a
}

func (c *metaCluster) await(what string, holds func() bool) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if !holds() {
			return fmt.Errorf("gave up waiting until %s", what)
		}
		return nil
	})
}

// awaitStreams waits until each server lists exactly the named streams.
func (c *metaCluster) awaitStreams(servers []*testcluster.Server, names ...string) {
	c.t.Helper()
	for _, s := range servers {
		c.await(fmt.Sprint(s.Name, " lists ", names), func() bool {
			return slices.EqualFunc(metaOf(s).List(unservedAccount), names, func(a *meta.Assignment, name string) bool {
				return a.Name == name
			})
		})
	}
}
