package dispatch

import (
	"context"
	"sync"
)

// A Job is one API request.
type Job struct {
	Run   func(context.Context)
	Queue *Queue
	Locks []Lock
	Lane  Lane
	// Detaches means that the job gives up its worker, lane and locks when it waits for an object store.
	Detaches bool

	phases   []*phase // one for each lock
	blockers int      // earlier phases that have not ended
}

// A phase is a run of consecutive jobs that may hold one key together.
type phase struct {
	key      key
	mode     mode
	previous *phase // nil once that phase has ended
	next     *phase
	waiters  []*Job // blocked by the previous phase
	open     int    // jobs that have not finished
}

// Dispatcher passes each job to its queue as soon as its locks are free. A blocked job occupies no worker. The zero
// value is ready and safe for concurrent use.
type Dispatcher struct {
	mu      sync.Mutex
	latest  map[key]*phase
	blocked map[*Queue]map[*Job]struct{}
}

// Submit schedules a job. If limit jobs already wait for its queue, it first drops all of them and returns their
// number. A limit of 0 means no limit.
func (d *Dispatcher) Submit(j *Job, limit int) (dropped int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if limit > 0 && d.statsLocked(j.Queue).Waiting >= limit {
		dropped = d.dropLocked(j.Queue)
	}
	if d.latest == nil {
		d.latest, d.blocked = make(map[key]*phase), make(map[*Queue]map[*Job]struct{})
	}
	for _, lock := range j.Locks {
		d.joinLocked(j, lock)
	}
	if j.blockers == 0 {
		d.startLocked(j)
		return dropped
	}
	if d.blocked[j.Queue] == nil {
		d.blocked[j.Queue] = make(map[*Job]struct{})
	}
	d.blocked[j.Queue][j] = struct{}{}
	return dropped
}

// Stats counts the jobs of a queue. Blocked jobs count as waiting.
func (d *Dispatcher) Stats(q *Queue) Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.statsLocked(q)
}

func (d *Dispatcher) statsLocked(q *Queue) Stats {
	stats := q.stats()
	stats.Waiting += len(d.blocked[q])
	return stats
}

// joinLocked adds a job to the latest phase of a key, or to a new phase behind it.
func (d *Dispatcher) joinLocked(j *Job, lock Lock) {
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
		p.waiters = append(p.waiters, j)
		j.blockers++
	}
}

func (d *Dispatcher) startLocked(j *Job) {
	delete(d.blocked[j.Queue], j)
	j.Queue.add(task{lane: j.Lane, run: j.Run, detaches: j.Detaches, release: func() { d.finish(j) }})
}

// finish ends the phases in which the job was the last one open, and starts the jobs that waited only for them.
func (d *Dispatcher) finish(j *Job) {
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
		for _, waiter := range p.next.waiters {
			_, blocked := d.blocked[waiter.Queue][waiter] // false after a drop
			if waiter.blockers--; blocked && waiter.blockers == 0 {
				d.startLocked(waiter)
			}
		}
		p.next.previous, p.next.waiters = nil, nil
	}
}

// dropLocked discards the jobs that wait for one queue. Jobs of other queues may be waiting for those, so it abandons
// the order of all earlier jobs and starts the others.
func (d *Dispatcher) dropLocked(q *Queue) int {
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
