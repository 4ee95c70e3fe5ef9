package jetstream

import (
	"context"
	"slices"
	"time"
)

// This file holds what a cluster does when a leaf node connection is down.

// hubPatience is how long an observer waits for the meta leader after a start.
const hubPatience = 3 * time.Second

// serveWithoutHub lets an observer that cannot reach the meta leader serve its streams by their last known assignments,
// as it would have if it had kept running. Data is still deleted only when the assignments are current.
func (c *cluster) serveWithoutHub(ctx context.Context) {
	if !c.Meta.ObserverHasState() || c.js.env.Sleep(ctx, hubPatience) != nil {
		return
	}
	if c.Meta.ObserverHasState() && !c.synced.Swap(true) {
		c.js.Log.Warn("The hub's JetStream cluster is not reachable; serving the streams that this server last had")
		c.wake("")
	}
}

// mustMigrate reports whether this server leads the stream without its account's leaf node connection, while another
// replica has one.
func (l *localCopy) mustMigrate() bool {
	c, a := l.cluster, l.assignment.Load()
	return a.Replicated() && l.leads.Load() && c.Meta.Disconnected(c.name, a.Account) &&
		len(l.connectedOf(a.Members)) > 0
}

// connectedOf returns the other servers that are online and have not lost the account's leaf node connection.
func (l *localCopy) connectedOf(servers []string) []string {
	c := l.cluster
	return slices.DeleteFunc(c.onlineOf(servers), func(server string) bool {
		return server == c.name || c.Meta.Disconnected(server, l.env.Account)
	})
}
