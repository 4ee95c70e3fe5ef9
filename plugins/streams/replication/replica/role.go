package replica

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
)

// role makes the engine and the owner follow the group's leadership. The engine resigns at once, on the group's
// goroutine. It leads only after the owner has finished with the previous leadership, so that nothing the owner
// remembers from then can act on the new state.
type role struct {
	replica *Replica
	// switching holds a token while the engine changes its role. It is a channel because that may wait for the store.
	switching chan struct{}
	writable  atomic.Bool // the engine leads; changed only with the token

	mu          sync.Mutex
	leaderships uint64 // how often this replica has become leader
	granted     uint64 // the leadership that the group has granted; 0: none
	announced   uint64 // the one that OnLead was called for, until OnResign
	changed     bool   // OnChange is due
	rejoined    bool   // a follower has returned, so the replicas should be compared
	stopped     bool
	idle        chan struct{} // closed when the goroutine in run ends; nil if there is none
}

func (ro *role) init(r *Replica) {
	ro.replica = r
	ro.switching = make(chan struct{}, 1)
}

func (ro *role) leading() bool { return ro.writable.Load() }

// update changes the state, and makes sure that run sees it.
func (ro *role) update(change func()) {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	change()
	if ro.idle == nil && !ro.stopped {
		ro.idle = make(chan struct{})
		go ro.run()
	}
}

func (ro *role) noteChange() { ro.update(func() { ro.changed = true }) }

func (ro *role) noteRejoin() { ro.update(func() { ro.rejoined = true }) }

func (ro *role) lead() {
	ro.update(func() {
		ro.leaderships++
		ro.granted = ro.leaderships
	})
}

// restart makes the engine resign and lead again, while the group keeps leading.
func (ro *role) restart() {
	ro.update(func() {
		if ro.granted != 0 {
			ro.leaderships++
			ro.granted = ro.leaderships
		}
	})
}

// resign returns when the engine holds only what is committed.
func (ro *role) resign(ctx context.Context) error {
	ro.update(func() { ro.granted = 0 })
	ro.switching <- struct{}{}
	defer func() { <-ro.switching }()
	defer ro.noteChange()
	return ro.demoteEngine(ctx)
}

// demoteEngine requires the token.
func (ro *role) demoteEngine(ctx context.Context) error {
	if !ro.writable.Swap(false) {
		return nil
	}
	return ro.replica.engine.Resign(ctx)
}

// promoteEngine makes the engine lead, unless the group has withdrawn that leadership.
func (ro *role) promoteEngine(leadership uint64) bool {
	r := ro.replica
	ro.switching <- struct{}{}
	defer func() { <-ro.switching }()
	err := ro.demoteEngine(context.Background()) // after restart; the group completes or abandons every step
	ro.mu.Lock()
	granted := ro.granted == leadership
	ro.mu.Unlock()
	if err == nil && granted {
		r.machine.refusing.Store(false)
		err = r.engine.Lead()
	}
	if err != nil {
		ro.update(func() { ro.granted = 0 })
		r.machine.resync(err)
		return false
	}
	invariant.Check(!ro.writable.Load(), "the engine leads twice")
	ro.writable.Store(granted)
	return granted
}

// run calls the owner until it knows the current state.
func (ro *role) run() {
	for next := ro.nextTask(); next != nil; next = ro.nextTask() {
		next()
	}
}

// nextTask returns what run must do next. If that is nothing, run must end.
func (ro *role) nextTask() func() {
	r, o := ro.replica, &ro.replica.options
	ro.mu.Lock()
	defer ro.mu.Unlock()
	switch leadership := ro.granted; {
	case ro.announced != 0 && ro.announced != leadership:
		ro.announced = 0
		return func() { r.call(o.OnResign) }
	case ro.announced != leadership:
		return func() {
			if ro.promoteEngine(leadership) {
				ro.update(func() { ro.announced = leadership })
				r.call(o.OnLead)
				r.engine.Start()
			}
		}
	case ro.rejoined && !ro.stopped:
		ro.rejoined = false
		return r.engine.RequestCheck
	case ro.changed && !ro.stopped:
		ro.changed = false
		return func() {
			r.call(o.OnChange)
			r.announceLimits()
			r.forgetSetAside()
		}
	}
	close(ro.idle)
	ro.idle = nil
	return nil
}

func (r *Replica) call(callback func(*Replica)) {
	if callback != nil {
		callback(r)
	}
}

// stop ends the callbacks, after OnResign if that is due. The group must be closed.
func (ro *role) stop(ctx context.Context) error {
	ro.update(func() { ro.granted = 0 })
	ro.mu.Lock()
	ro.stopped = true
	idle := ro.idle
	ro.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
