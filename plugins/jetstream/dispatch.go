package jetstream

import (
	"context"
	"sync"
)

// A job is an API request on its way through a queue.
type job struct {
	work  func(context.Context)
	queue *queue
	locks []orderLock

	phases   []*phase // one for each lock
	blockers int      // earlier phases that have not ended
}

// An orderLock orders a job behind earlier jobs that hold the same key in a conflicting mode.
type orderLock struct {
	key  orderKey
	mode orderMode
}

// orderKey names a resource as one connection uses it. Requests of different connections are never ordered.
type orderKey struct {
	connection uint64
	account    string
	resource   string // a stream's name, or one of the constants below
}

// Resources that are not streams. No subject token can have these names.
const (
	wholeAccount  = "."
	streamCatalog = ".."
)

// Jobs run together if they hold a key in the same mode, unless that mode is exclusive.
type orderMode int

const (
	exclusive orderMode = iota
	reading
	changingPart // of the resource; another key orders the changes to each part
)

// A phase is a run of consecutive jobs that may hold one key together.
type phase struct {
	key      orderKey
	mode     orderMode
	previous *phase // nil once it has ended
	next     *phase
	jobs     []*job // that wait for the previous phase
	open     int    // jobs that have not finished
}

// dispatcher passes jobs to their queues so that pipelined requests have the results of spaced ones, while independent
// requests still run concurrently. A blocked job occupies no worker. The zero value is ready and safe for concurrent use.
type dispatcher struct {
	mu      sync.Mutex
	latest  map[orderKey]*phase
	blocked map[*queue]map[*job]struct{}
}

// submit schedules a job. If limit jobs already wait for its queue, all of them are dropped and their number is
// returned. A limit of 0 is none.
func (d *dispatcher) submit(j *job, limit int) (dropped int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if limit > 0 && d.stateLocked(j.queue).Waiting >= limit {
		dropped = d.dropLocked(j.queue)
	}
	if d.latest == nil {
		d.latest, d.blocked = make(map[orderKey]*phase), make(map[*queue]map[*job]struct{})
	}
	for _, lock := range j.locks {
		d.joinLocked(j, lock)
	}
	if j.blockers == 0 {
		d.startLocked(j)
		return dropped
	}
	if d.blocked[j.queue] == nil {
		d.blocked[j.queue] = make(map[*job]struct{})
	}
	d.blocked[j.queue][j] = struct{}{}
	return dropped
}

// joinLocked adds a job to the latest phase of a key, or to a new phase behind it.
func (d *dispatcher) joinLocked(j *job, lock orderLock) {
	p := d.latest[lock.key]
	if p == nil || p.mode != lock.mode || lock.mode == exclusive {
		p = &phase{key: lock.key, mode: lock.mode, previous: p}
		if p.previous != nil {
			p.previous.next = p
		}
		d.latest[lock.key] = p
	}
	p.open++
	j.phases = append(j.phases, p)
	if p.previous != nil {
		p.jobs = append(p.jobs, j)
		j.blockers++
	}
}

func (d *dispatcher) startLocked(j *job) {
	delete(d.blocked[j.queue], j)
	j.queue.add(func(ctx context.Context) {
		j.work(ctx)
		d.finish(j)
	})
}

// finish ends the phases of which the job was the last, and starts the jobs that waited only for them.
func (d *dispatcher) finish(j *job) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range j.phases {
		if p.open--; p.open > 0 {
			continue
		}
		if d.latest[p.key] == p {
			delete(d.latest, p.key)
		}
		if p.next == nil {
			continue
		}
		for _, waiter := range p.next.jobs {
			_, blocked := d.blocked[waiter.queue][waiter] // not after a drop
			if waiter.blockers--; blocked && waiter.blockers == 0 {
				d.startLocked(waiter)
			}
		}
		p.next.previous, p.next.jobs = nil, nil
	}
}

// dropLocked discards the jobs that wait for one queue. Jobs of other queues may be waiting for those, so the order of
// all earlier jobs is given up and the others are started.
func (d *dispatcher) dropLocked(q *queue) int {
	dropped := q.drop() + len(d.blocked[q])
	delete(d.blocked, q)
	for _, jobs := range d.blocked {
		for j := range jobs {
			d.startLocked(j)
		}
	}
	clear(d.latest)
	return dropped
}

// state is the state of a queue with the blocked jobs counted as waiting.
func (d *dispatcher) state(q *queue) QueueState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stateLocked(q)
}

func (d *dispatcher) stateLocked(q *queue) QueueState {
	state := q.state()
	state.Waiting += len(d.blocked[q])
	return state
}

// orderLocks returns the locks that order a request among the others of its connection.
func (r *request) orderLocks(e *endpoint) []orderLock {
	if r.client == 0 { // sent from inside the server
		return nil
	}
	lock := func(resource string, mode orderMode) orderLock {
		return orderLock{orderKey{r.client, r.from, resource}, mode}
	}
	switch {
	case e.reads && len(r.args) == 0:
		return []orderLock{lock(wholeAccount, reading)}
	case e.reads || e.readsMessage:
		return []orderLock{lock(r.args[0], reading)}
	case e.catalog:
		return []orderLock{lock(wholeAccount, changingPart), lock(r.args[0], exclusive), lock(streamCatalog, exclusive)}
	}
	return []orderLock{lock(wholeAccount, changingPart), lock(r.args[0], exclusive)}
}
