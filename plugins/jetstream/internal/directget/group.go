package directget

import (
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// The gets that arrive together for a slow store form a group, which shares a read. The reads of a few groups overlap,
// and their responses keep the order of the requests.
const (
	maxGroupGets = 256
	maxGroups    = 4
)

// groupQueue holds the gets that wait for a slow store.
type groupQueue struct {
	open     []get           // the next group; owned by the service goroutine, like finished
	finished []chan struct{} // of the latest groups, oldest first

	running    atomic.Int32 // groups that have not sent all responses
	progressAt atomic.Int64 // when the oldest of them got its turn, in Unix nanoseconds
	done       wait.Group
}

// needsGroup reports whether the next get must join a group. It is called on the service goroutine.
func (s *Service) needsGroup() bool {
	return len(s.groups.open) > 0 || s.groups.running.Load() > 0 || engine.ReadsSlowly(s.stream)
}

func (s *Service) addToGroup(g get) {
	s.groups.open = append(s.groups.open, g)
	if len(s.groups.open) == maxGroupGets {
		s.startGroup()
	}
}

// startGroup starts the open group, and then waits until another may start. The next one grows in the inbox meanwhile.
func (s *Service) startGroup() {
	q := &s.groups
	gets := q.open
	if len(gets) == 0 {
		return
	}
	q.open = nil
	s.responder.flush() // earlier responses
	lookups := make([]*engine.Lookup, len(gets))
	for i := range gets {
		lookups[i] = gets[i].lookup
	}
	group := engine.NewGetGroup(s.stream, lookups)
	earlier, finished := q.finished, make(chan struct{})
	q.finished = append(q.finished, finished)
	if q.running.Load() == 0 {
		q.progressAt.Store(s.env.Clock.Now().UnixNano())
	}
	q.running.Add(1)
	q.done.Go(func() {
		defer close(finished)
		group.Prefetch(s.ctx)
		for _, other := range earlier {
			<-other
		}
		s.respondToGroup(gets, group)
		q.progressAt.Store(s.env.Clock.Now().UnixNano())
		q.running.Add(-1)
	})
	if !engine.ReadsSlowly(s.stream) { // or each group would make the next one necessary
		<-finished
	}
	if len(q.finished) == maxGroups {
		<-q.finished[0]
		q.finished = q.finished[1:]
	}
}

func (s *Service) respondToGroup(gets []get, group *engine.GetGroup) {
	r := &responder{Service: s}
	for i := range gets {
		r.group, r.member = group, i
		r.serve(&gets[i])
		if len(r.arena) > maxArena {
			r.flush()
		}
	}
	r.flush()
}
