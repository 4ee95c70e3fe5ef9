package jetstream

import "slices"

// This file holds what a cluster does when a leaf node connection is down.

// mustMigrate reports whether this server leads the stream without its account's leaf node connection, while another
// replica has one.
func (l *localCopy) mustMigrate() bool {
	c, a := l.cluster, l.Assignment()
	return a.Replicated() && l.Leads() && c.Meta.Disconnected(c.name, a.Account) &&
		len(l.connectedOf(a.Members)) > 0
}

// connectedOf returns the other servers that are online and have not lost the account's leaf node connection.
func (l *localCopy) connectedOf(servers []string) []string {
	c := l.cluster
	return slices.DeleteFunc(c.onlineOf(servers), func(server string) bool {
		return server == c.name || c.Meta.Disconnected(server, l.env.Account)
	})
}
