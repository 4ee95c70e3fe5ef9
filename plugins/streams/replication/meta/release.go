package meta

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/version"
)

// This file is the one place that keeps servers of old releases out of the cluster. All other code may assume that
// each linked server runs buildinfo.LastRelease or a later one.
//
// A refused server is cut off as by a partition, which the groups tolerate. Its routes stay, and carry core messages.

// upgradeRemedy tells the operator of a cluster with a refused server what to do.
const upgradeRemedy = "Upgrade all servers to " + buildinfo.LastRelease + " first, or stop all servers and upgrade " +
	"them together."

// admission is what a status proves about the release of its sender.
type admission int

const (
	admitted admission = iota
	// undecided waits for the next status. The sender sends one when it gets that of this server.
	undecided
	refused
)

func (s *status) admission() admission {
	release, _ := version.Parse(s.Release)
	oldest, _ := version.Parse(buildinfo.LastRelease)
	switch {
	case release.Compare(oldest) >= 0:
		return admitted
	case s.StreamUsage:
		// Until 0.14. Release 0.12 does not name itself, and is the first one that sets this field.
		return admitted
	case s.Greeting && s.ClusterID == (ID{}):
		// Until 0.14. If its cluster ID is damaged, release 0.12 sets the field only once it has heard another server.
		return undecided
	}
	return refused
}

// admit reports whether a status may be used. It cuts off a server that is too old.
func (c *Cluster) admit(s *status) bool {
	switch s.admission() {
	case refused:
		c.network.Refuse(s.Info.Name)
		c.log.Error("Refusing a JetStream server that is older than release "+buildinfo.LastRelease,
			"server", s.Info.Name, "remedy", upgradeRemedy)
		return false
	case undecided:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.peerLocked(s.Info.Name).forgetSent()
		signal(c.wake)
		return false
	}
	return true
}

// Refusal returns a *diagnosis.Condition that names the running servers that are refused, or nil if there are none.
func (c *Cluster) Refusal() error {
	servers := c.network.Refused()
	if len(servers) == 0 {
		return nil
	}
	summary := fmt.Sprintf("refuses the servers that are older than release %s: %s",
		buildinfo.LastRelease, strings.Join(servers, ", "))
	return new(diagnosis.Wait("an upgrade", summary, upgradeRemedy))
}
