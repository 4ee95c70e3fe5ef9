package leaf

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/delivery"
)

// This file detects topologies that are not trees, in which messages arrive more than once.

// loopPrefix begins the subjects with which servers detect that their own interest has come back to them.
const loopPrefix = delivery.LoopPrefix

// loopSubjectLength is that of a nats-server, whose subjects end in a NUID.
const loopSubjectLength = len(loopPrefix) + 22

// clusterLoopPrefix returns how the loop subjects of an account begin on all servers of a cluster.
func clusterLoopPrefix(cluster, account string) string {
	sum := sha256.Sum256([]byte(cluster + " " + account))
	return fmt.Sprintf("%s%X", loopPrefix, sum[:4])
}

// loopSubjectLocked returns this server's loop subject for an account.
func (m *Manager) loopSubjectLocked(cluster, account string) string {
	key := [2]string{cluster, account}
	if m.loopSubjects[key] == "" {
		m.loopSubjects[key] = (clusterLoopPrefix(cluster, account) + rand.Text())[:loopSubjectLength]
	}
	return m.loopSubjects[key]
}

// warnOfSecondHub warns once if a hub announces the loop subject of another server of this cluster. A Trellis hub keeps
// a leaf cluster's interest from that cluster, so the subject has come through a second hub cluster. A nats-server
// passes loop subjects to every leaf node, which proves nothing.
func (l *link) warnOfSecondHub(b *binding, announced string) {
	if l.secondHubLogged || !b.Spoke || !b.trellis || !strings.HasPrefix(announced, loopPrefix) {
		return
	}
	account := b.Account.Name()
	if l.manager.options.Load().Clustered && strings.HasPrefix(announced, clusterLoopPrefix(l.ownCluster, account)) {
		l.secondHubLogged = true
		l.manager.log.Warnf("Messages of account %q can be delivered twice: this server's hub is in cluster %q, "+
			"and another server of %q has a hub in a different cluster; connect all of them to one hub cluster",
			account, b.Cluster, l.ownCluster)
	}
}

// warnOfGateways warns if a server with gateways has become a spoke.
func (l *link) warnOfGateways(b *binding, o *Options) {
	if b.Spoke && o.Gateways {
		l.manager.log.Warnf("Messages of account %q can be delivered twice or without end, or miss other clusters: "+
			"this server has gateways and is a leaf node of %q; make the super-cluster the hub",
			b.Account.Name(), b.remote.Name)
	}
}
