package streams

import (
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/streamhost"
	"github.com/trellismq/trellis/plugins/store"
)

// The notifications between servers. A server that does not know them ignores them.
const (
	marksMethod        = "marks"
	marksRequestMethod = "marks.request" // asks for all marks that concern the sender
)

const (
	maxMarksBytes = 32 << 10 // of one notification
	pruneInterval = time.Minute
)

// markExchange sends each mark to the servers that may serve its stream next: the other replicas, or all servers for a
// stream in a shared store.
type markExchange struct {
	cluster  *streamhost.Replication
	tracker  *highwater.Tracker
	prunedAt time.Time // belongs to prune

	mu     sync.Mutex
	behind map[string]bool // the servers that may have missed marks; guarded by mu
}

func newMarkExchange(r *streamhost.Replication, tracker *highwater.Tracker) *markExchange {
	return &markExchange{cluster: r, tracker: tracker, prunedAt: time.Now(), behind: make(map[string]bool)}
}

func (x *markExchange) start() {
	t := x.cluster.Transport
	t.OnNotify(marksMethod, x.receive)
	t.OnNotify(marksRequestMethod, func(from string, _ []byte) { x.scheduleAll(from) })
	t.Observe(func(server string, up bool) {
		if up {
			x.scheduleAll(server)
		}
	})
	for _, server := range t.Peers() {
		t.Notify(server, marksRequestMethod, nil)
		x.scheduleAll(server)
	}
}

func (x *markExchange) stop() {
	x.cluster.Transport.OnNotify(marksMethod, nil)
	x.cluster.Transport.OnNotify(marksRequestMethod, nil)
}

func (x *markExchange) receive(_ string, body []byte) {
	marks, _ := highwater.Decode(body)
	for id, m := range marks {
		x.tracker.Raise(id, m)
	}
}

// scheduleAll has all marks that concern a server sent to it at once.
func (x *markExchange) scheduleAll(server string) {
	x.swapBehind(server, true)
	x.tracker.Wake()
}

func (x *markExchange) swapBehind(server string, behind bool) (was bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	was = x.behind[server]
	x.behind[server] = behind
	return was
}

// share sends changed marks to the other servers, and all marks to those that are behind.
func (x *markExchange) share(changes highwater.Marks) {
	for _, server := range x.cluster.Transport.Peers() {
		marks := changes
		wasBehind := x.swapBehind(server, false)
		if wasBehind {
			marks = x.tracker.All()
		}
		for _, body := range x.encodeFor(server, marks) {
			sent := x.cluster.Transport.Notify(server, marksMethod, body)
			if !sent {
				x.swapBehind(server, true)
			}
		}
	}
}

// encodeFor returns the notifications with those marks that concern a server.
func (x *markExchange) encodeFor(server string, marks highwater.Marks) (bodies [][]byte) {
	for id, m := range marks {
		if !mayServe(server, x.cluster.Meta.Get(id)) {
			continue
		}
		if len(bodies) == 0 || len(bodies[len(bodies)-1]) >= maxMarksBytes {
			bodies = append(bodies, nil)
		}
		body := &bodies[len(bodies)-1]
		*body = highwater.Append(*body, id, m)
	}
	return bodies
}

func mayServe(server string, a *meta.Assignment) bool {
	if a == nil || a.Deleted {
		return false
	}
	return a.SharedStore != "" || slices.Contains(a.Holders(), server)
}

// prune forgets, once in a while, the marks and restore notes of streams that were deleted or have left this server.
func (x *markExchange) prune() {
	group := x.cluster.Meta
	if time.Since(x.prunedAt) < pruneInterval || !group.Current() {
		return
	}
	x.prunedAt = time.Now()
	for _, note := range x.cluster.Stores.Catalogue().In(setaside.RestoredStore) {
		if id := meta.ID(store.StreamOfLog(note)); !mayServe(group.Name(), group.Get(id)) {
			group.Restored().Forget(id)
		}
	}
	for id := range x.tracker.All() {
		if !mayServe(group.Name(), group.Get(id)) {
			x.tracker.Forget(id)
		}
	}
}
