package dispatch

// How many jobs of one lane run at a time. Requests about one consumer are small, and come in bursts when clients
// reconnect; those that run together share a commit.
const (
	laneWidth         = 128
	consumerLaneWidth = 1024
)

// A Lane limits how many workers of a queue the requests about one resource take, whichever connections they come from.
// The zero Lane has no limit.
type Lane struct {
	account, resource string
	width             int
}

// LaneOf returns the lane of a request in a cluster.
func LaneOf(account, stream string, access Access) Lane {
	switch access {
	case ReadAccount:
		return Lane{account, wholeAccount, laneWidth}
	case WriteCatalog:
		return Lane{account, streamCatalog, laneWidth}
	case ReadConsumer, WriteConsumer:
		return Lane{account, stream, consumerLaneWidth}
	}
	return Lane{account, stream, laneWidth}
}

// laneState is the use of one lane.
type laneState struct {
	admitted int    // tasks that run, or wait for a worker
	held     []task // wait for the lane
}

// enterLocked reports whether a task's lane has room for it. Otherwise the lane holds the task.
func (q *Queue) enterLocked(t task) bool {
	if t.lane.width == 0 {
		return true
	}
	if q.lanes == nil {
		q.lanes = make(map[Lane]*laneState)
	}
	l := q.lanes[t.lane]
	if l == nil {
		l = new(laneState)
		q.lanes[t.lane] = l
	}
	if l.admitted == t.lane.width {
		l.held = append(l.held, t)
		q.held++
		return false
	}
	l.admitted++
	return true
}

// leaveLocked passes a task's place in its lane to the next one that the lane holds.
func (q *Queue) leaveLocked(t task) {
	l := q.lanes[t.lane]
	switch {
	case l == nil:
	case len(l.held) > 0:
		q.waiting = append(q.waiting, l.held[0])
		l.held[0] = task{}
		l.held = l.held[1:]
		q.held--
	case l.admitted == 1:
		delete(q.lanes, t.lane)
	default:
		l.admitted--
	}
}
