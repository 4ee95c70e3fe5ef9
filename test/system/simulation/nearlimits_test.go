//go:build simulation

package simulation

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	stepsNearLimits = 12
	// reportDelay is how long the other servers may take to learn of a change of usage.
	reportDelay = 2 * time.Second
	// overdraft is by how much the manual lets a follower exceed a small max_file.
	overdraft = 16 << 20
)

// limits are those of every server and account in a run near the limits.
type limits struct {
	share     float64 // of each limit that is in use
	tiered    bool    // the store "other" is, and the first tenant has a stream of four times maxFile in it
	maxFile   int64
	maxMemory int64
	keepLocal int64
	tenants   []*tenant
}

// tenant is an account. Its limits count the bytes of all replicas.
type tenant struct {
	name               string // also of its user
	maxFile, maxMemory int64
	js                 jetstream.JetStream
}

// crowdedCluster is a run near the limits. Only its operator's goroutine uses streams and down.
type crowdedCluster struct {
	*world
	streams []*sizedStream
	down    *server // at most one server is stopped at a time
	// filling is set while the operator writes as much as it can, so that a refusal may be true.
	filling atomic.Bool
}

// planLimits returns limits, and streams that use the same share of each. All streams together fit on one server.
func planLimits(d dice) (*limits, []*sizedStream) {
	l := &limits{share: 0.6 + 0.3*d.Float64(), tiered: d.chance(0.3), maxFile: 2 << 20, maxMemory: 1 << 20}
	if l.tiered {
		l.maxFile = 8 << 20
		l.keepLocal = l.maxFile / 16
	}
	first, second := &tenant{name: "app"}, &tenant{name: "shop"}
	l.tenants = []*tenant{first, second}
	// A tiered store keeps more than keep_local while it uploads.
	file, memory := l.share*float64(l.maxFile-3*l.keepLocal), l.share*float64(l.maxMemory)
	streams := []*sizedStream{
		{tenant: first, name: "BIG", replicas: 3, size: int64(0.55 * file)},
		{tenant: first, name: "ONE", replicas: 1, size: int64(0.1 * file)},
		{tenant: first, name: "MEM", replicas: 3, size: int64(0.6 * memory), inMemory: true},
		{tenant: second, name: "BIG", replicas: pick(d, 1, 3), size: int64(0.35 * file)},
		{tenant: second, name: "MEM", replicas: 3, size: int64(0.4 * memory), inMemory: true},
	}
	if l.tiered {
		streams = append(streams, &sizedStream{tenant: first, name: "TIERED", replicas: 3, size: 4 * l.maxFile})
	}
	for _, st := range streams {
		limit := &st.tenant.maxFile
		if st.inMemory {
			limit = &st.tenant.maxMemory
		}
		*limit += int64(float64(st.size) * float64(st.replicas) / l.share)
	}
	return l, streams
}

// config takes the place of baseConfig and the stores.
func (l *limits) config() string {
	var accounts string
	for _, t := range l.tenants {
		accounts += fmt.Sprintf("%[1]s { users: [{user: %[1]s, password: %[1]s}], jetstream { "+
			"max_file: %d, max_mem: %d, max_streams: 6, max_consumers: 2 } }\n", t.name, t.maxFile, t.maxMemory)
	}
	store := func(name string) string {
		return `{ driver: file, dir: "DIR/` + name + `", journal_size: 1MB, segment_size: 512KB, reserve: 512KB }`
	}
	other := store(otherStore)
	if l.tiered {
		other = fmt.Sprintf("{ driver: tiered, keep_local: %d, object_size: 256KB, local %s, "+
			"objects { driver: simulated } }", l.keepLocal, other)
	}
	return fmt.Sprintf(`
server_name: NAME
listen: "NAME:4222"
http: "NAME:8222"
logtime: false
lame_duck_grace_period: 1s
lame_duck_duration: 30s
jetstream { store_dir: "DIR/state", max_file: %d, max_mem: %d, limits { max_ha_assets: 8 } }
accounts { %s SYS { users: [{user: admin, password: admin}] } }
system_account: SYS
storage { default: main, main %s, other %s }`, l.maxFile, l.maxMemory, accounts, store(mainStore), other)
}

// simulateNearLimits runs a seed in which most of every limit is used. The first violation ends the process.
func simulateNearLimits(t *testing.T, network *vnet.Network, seed uint64) {
	c := &crowdedCluster{world: &world{seed: seed}}
	d := c.dice("limits")
	c.limits, c.streams = planLimits(d)
	c.addServers("n", pick(d, 3, 3, 4, 5))
	c.began = time.Now()
	c.start(t, network)
	c.logf("%.0f%% of the limits are used; tiered: %t", 100*c.limits.share, c.limits.tiered)
	for _, tenant := range c.limits.tenants {
		tenant.js = c.connectAs(c.dice(tenant.name), tenant.name)
	}
	for _, st := range c.streams {
		c.create(st)
		c.fill(st)
		c.startProbes(st)
	}
	c.repeat("disks", poll, 5*poll, func(dice) { c.checkDisks() })
	for range stepsNearLimits {
		pick(d, changesNearLimits...)(c, d)
		c.checkStreams()
		d.sleep(poll, 2*time.Second)
	}
	c.startStopped(d)
	c.checkStreams()
	c.stopping.Store(true)
	c.workers.Wait()
	c.await("doctor to find all well", c.well)
	c.logf("%d changes", stepsNearLimits)
}
