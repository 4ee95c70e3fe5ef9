//go:build integration

package mesh

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// awaitLogin connects as soon as the server admits the client.
func awaitLogin(t *testing.T, s *member, login nats.Option) (nc *nats.Conn) {
	t.Helper()
	poll.Until(t, func() (err error) {
		nc, err = vnet.Connect(s.URL(), login, nats.NoReconnect(), nats.IgnoreDiscoveredServers())
		return err
	})
	t.Cleanup(nc.Close)
	return nc
}

// awaitFull waits until the server refuses a client for its account's connection limit.
func awaitFull(t *testing.T, s *member, login nats.Option) {
	t.Helper()
	open := func() int { return s.Node().Broker().Overview().Connections }
	before := open()
	poll.Until(t, func() error {
		if open() > before {
			return errors.New("an earlier attempt still counts")
		}
		nc, err := vnet.Connect(s.URL(), login, nats.NoReconnect(), nats.IgnoreDiscoveredServers())
		if err == nil {
			nc.Close()
			return errors.New(s.Name + " admits a client beyond the limit")
		}
		if !strings.Contains(err.Error(), "maximum account active connections exceeded") {
			return err
		}
		return nil
	})
}

// bySeniority returns the server whose clients are kept when a limit is exceeded, and the other one.
func bySeniority(c *testcluster.Cluster) (senior, junior *member) {
	if c.Servers[0].ID() < c.Servers[1].ID() {
		return c.Servers[0], c.Servers[1]
	}
	return c.Servers[1], c.Servers[0]
}

func awaitClosed(t *testing.T, nc *nats.Conn) {
	t.Helper()
	poll.Until(t, func() error {
		if !nc.IsClosed() {
			return fmt.Errorf("the connection is %v", nc.Status())
		}
		return nil
	})
}

func TestAccountConnectionLimit(t *testing.T) { vnet.Test(t, testAccountConnectionLimit) }

func testAccountConnectionLimit(t *testing.T) {
	few := as("few")
	t.Run("counts all servers until they leave", func(t *testing.T) {
		senior, junior := bySeniority(startServices(t, 2, serviceAccounts))
		first := senior.Connect(few)
		senior.Connect(few)
		senior.Connect(few)
		awaitFull(t, junior, few)
		first.Close()
		var held []*nats.Conn
		poll.Until(t, func() error { // a late report of the senior's third client closes a login as excess
			nc, err := vnet.Connect(junior.URL(), few, nats.NoReconnect(), nats.IgnoreDiscoveredServers())
			if err == nil {
				t.Cleanup(nc.Close)
				held = append(held, nc)
			}
			if held = slices.DeleteFunc(held, (*nats.Conn).IsClosed); err == nil || len(held) != 1 {
				return fmt.Errorf("%d clients are connected, and another login gave %v", len(held), err)
			}
			return nil
		})
		senior.Stop()
		awaitLogin(t, junior, few)
		awaitLogin(t, junior, few)
	})
	t.Run("only the excess is closed after a partition", func(t *testing.T) {
		c := startServices(t, 2, serviceAccounts)
		senior, junior := bySeniority(c)
		c.Link(senior, junior).Cut()
		kept := []*nats.Conn{senior.Connect(few), senior.Connect(few), awaitLogin(t, junior, few)}
		excess := awaitLogin(t, junior, few)
		c.Link(senior, junior).Heal()
		awaitClosed(t, excess)
		awaitFull(t, junior, few)
		for _, nc := range kept {
			natsgo.Flush(t, nc)
		}
	})
	t.Run("a reload lowers it across servers", func(t *testing.T) {
		c := startServices(t, 2, serviceAccounts)
		senior, junior := bySeniority(c)
		kept, excess := senior.Connect(few), junior.Connect(few)
		for _, s := range c.Servers {
			s.Settings.Config = strings.Replace(serviceAccounts, "max_connections: 3", "max_connections: 1", 1)
			s.Reload()
		}
		awaitClosed(t, excess)
		natsgo.Flush(t, kept)
	})
}
