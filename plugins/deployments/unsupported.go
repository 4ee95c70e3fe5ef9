package deployments

import (
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
)

// A server stops for a deployed transform whose driver or runtime its program lacks. If it went on, the transform's
// on_error would drop messages, or use up their deliveries.

// leaderPoll is how often a server with such a transform looks for a meta leader.
const leaderPoll = 100 * time.Millisecond

type unsupportedVersion struct {
	key    string
	number uint64
}

// noteUnsupported implements deploy.Runtime.Lacks. During the start, openManager and resume act on it.
func (d *deployments) noteUnsupported(key string, number uint64, reason error) {
	_, known := d.unsupported.LoadOrStore(unsupportedVersion{key, number}, reason)
	if !known && d.manager.Load() != nil && !d.clientsHeld.Load() {
		d.Fail(reason)
	}
}

// checkSupported returns an error if the program cannot run the current version of a transform.
func (d *deployments) checkSupported() error {
	m := d.manager.Load()
	if m == nil {
		return nil
	}
	for _, r := range m.Records() {
		if r.Current() == nil {
			continue
		}
		if reason, found := d.unsupported.Load(unsupportedVersion{r.Key(), r.Current().Number}); found {
			return reason.(error)
		}
	}
	return nil
}

// confirmUnsupported waits until a meta leader confirms such a version, or it turns out to have been replaced.
func (d *deployments) confirmUnsupported(m *rollout.Manager, waiting func()) {
	reason := d.checkSupported()
	if reason == nil {
		return
	}
	d.Logger.Warnf("Waiting for a meta leader before serving clients and streams, because %v", reason)
	group := m.Cluster.Meta
	for d.checkSupported() != nil {
		if group.Current() && group.Barrier(d.Context) == nil && m.Load(d.Context) == nil {
			return
		}
		waiting()
		if !wait.Sleep(d.Context, leaderPoll) {
			return
		}
	}
}
