package streams

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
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

// markExchange sends the marks of the streams that this server may serve to all other servers. Those may serve such a
// stream next, or be the only ones that still know its mark; see marks_recall.go.
type markExchange struct {
	cluster  *streamhost.Replication
	tracker  *highwater.Tracker
	prunedAt time.Time // belongs to prune
	unwatch  func()

	mu         sync.Mutex
	behind     map[string]bool // the servers that may have missed marks; guarded by mu
	reassigned highwater.Marks // unchanged marks that more servers may need now; guarded by mu
}

func newMarkExchange(r *streamhost.Replication, tracker *highwater.Tracker) *markExchange {
	return &markExchange{
		cluster: r, tracker: tracker, prunedAt: time.Now(),
		behind: make(map[string]bool), reassigned: make(highwater.Marks),
	}
}

func (x *markExchange) start() {
	t := x.cluster.Transport
	x.unwatch = x.cluster.Meta.Watch(x.assigned)
	t.Handle(marksFetchMethod, func(context.Context, string, []byte) ([]byte, error) {
		return x.tracker.All().Encode(), nil
	})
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
	x.unwatch()
	x.cluster.Transport.OnNotify(marksMethod, nil)
	x.cluster.Transport.OnNotify(marksRequestMethod, nil)
}

func (x *markExchange) receive(_ string, body []byte) {
	marks, _ := highwater.Decode(body)
	for id, m := range marks {
		x.tracker.Raise(id, m)
	}
}

// assigned shares the mark of an idle stream that was adopted, moved or scaled down.
func (x *markExchange) assigned(a *meta.Assignment) {
	mark := x.tracker.Get(a.ID)
	if !isOnOwnDisks(a) || mark.Last == 0 {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reassigned[a.ID] = mark
}

func (x *markExchange) takeReassigned() highwater.Marks {
	x.mu.Lock()
	defer x.mu.Unlock()
	marks := x.reassigned
	x.reassigned = make(highwater.Marks)
	return marks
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
	due := x.takeReassigned()
	maps.Copy(due, changes)
	for _, server := range x.cluster.Transport.Peers() {
		marks := due
		wasBehind := x.swapBehind(server, false)
		if wasBehind {
			marks = x.tracker.All()
		}
		x.send(server, marks)
	}
}

// announce implements highwater.Tracker.Announce.
func (x *markExchange) announce(id highwater.ID, mark highwater.Mark) {
	for _, server := range x.cluster.Transport.Peers() {
		x.send(server, highwater.Marks{id: mark})
	}
}

func (x *markExchange) send(server string, marks highwater.Marks) {
	for _, body := range x.encodeFor(server, marks) {
		sent := x.cluster.Transport.Notify(server, marksMethod, body)
		if !sent {
			x.swapBehind(server, true)
		}
	}
}

// encodeFor returns the notifications with those marks that concern a server. A mark that is only kept for
// another server is not passed on: recall must be the first to see it.
func (x *markExchange) encodeFor(server string, marks highwater.Marks) (bodies [][]byte) {
	for id, m := range marks {
		a := x.cluster.Meta.Get(id)
		if !mayServe(x.cluster.Meta.Name(), a) || !keepsMark(server, a) {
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

func keepsMark(server string, a *meta.Assignment) bool { return isOnOwnDisks(a) || mayServe(server, a) }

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
	catalogue := x.cluster.Stores.Catalogue()
	for _, note := range slices.Concat(catalogue.In(setaside.RestoredStore), catalogue.In(setaside.RewoundStore)) {
		if id := meta.ID(store.StreamOfLog(note)); !mayServe(group.Name(), group.Get(id)) {
			group.Restored().Forget(id)
		}
	}
	for id := range x.tracker.All() {
		if !keepsMark(group.Name(), group.Get(id)) {
			x.tracker.Forget(id)
		}
	}
}
