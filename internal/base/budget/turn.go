package budget

import (
	"container/list"
	"context"
	"math"
	"sync"
	"time"
)

// turnQueue hands out an account's turns in the order in which they were asked for.
type turnQueue struct {
	mu      sync.Mutex  // guards the fields below, and the state of the account's turns
	taken   int64       // turns that are granted or running
	waiting list.List   // of *Turn
	timer   *time.Timer // runs while the first in the queue waits for a debt to be paid
	served  bool        // that wait is over, whatever other work has been charged since
}

// Turn is one worker's right to compute for an account. An account has one turn at a time for each core of its limit,
// and none while it is in debt. So it cannot fill the run queues of all cores, not even for the length of a burst.
//
// A Turn belongs to one goroutine at a time, and can be used again after End.
type Turn struct {
	account *Account
	wake    func()
	woken   chan struct{} // signalled by the wake of AwaitTurn
	place   *list.Element // in the queue, or nil
	granted bool
	began   time.Time // zero unless it is running
}

// NewTurn returns a turn that has not begun. wake is called when its wait is over. It runs with a lock of the account
// held, so it must neither block nor use the budget.
func (a *Account) NewTurn(wake func()) *Turn { return &Turn{account: a, wake: wake} }

// Begin starts the turn and returns true, or joins the queue. After the wake-up the owner must call Begin or End.
func (t *Turn) Begin() bool {
	a := t.account
	if a == nil {
		return true
	}
	q := &a.turns
	q.mu.Lock()
	defer q.mu.Unlock()
	if !t.granted && t.place == nil {
		t.place = q.waiting.PushBack(t)
		a.grantLocked(t)
	}
	if t.granted && t.began.IsZero() {
		t.began = time.Now()
	}
	return t.granted
}

// State reports whether the turn is in the queue, and whether it has been granted.
func (t *Turn) State() (waiting, granted bool) {
	if t.account == nil {
		return false, false
	}
	t.account.turns.mu.Lock()
	defer t.account.turns.mu.Unlock()
	return t.place != nil, t.granted
}

// End charges the time since Begin and passes the turn on. It also withdraws a turn that has not begun.
func (t *Turn) End() {
	a := t.account
	if a == nil {
		return
	}
	q := &a.turns
	q.mu.Lock()
	defer q.mu.Unlock()
	if !t.began.IsZero() {
		a.Charge(time.Since(t.began))
		t.began = time.Time{}
	}
	if t.place != nil {
		q.waiting.Remove(t.place)
		t.place = nil
	}
	if t.granted {
		t.granted = false
		q.taken--
	}
	a.grantLocked(nil)
}

// AwaitTurn returns a turn that has begun, or the cause of ctx.
func (a *Account) AwaitTurn(ctx context.Context) (*Turn, error) {
	t := &Turn{account: a, woken: make(chan struct{}, 1)}
	t.wake = func() {
		select {
		case t.woken <- struct{}{}:
		default:
		}
	}
	err := t.await(ctx)
	if err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Turn) await(ctx context.Context) error {
	for !t.Begin() {
		select {
		case <-t.woken:
		case <-ctx.Done():
			t.End()
			return context.Cause(ctx)
		}
	}
	return nil
}

// Pause calls wait outside the turn that ctx carries, if it carries one. That must come from AwaitTurn. Afterwards it
// waits for the turn again, but for at most a quarter of the time that ctx has left: work that has begun must not fail
// for that reason. It then goes on out of turn, and is still charged.
func Pause(ctx context.Context, wait func(context.Context)) {
	t := From[*Turn](ctx)
	if t == nil || t.account == nil {
		wait(ctx)
		return
	}
	t.End()
	wait(With[*Turn](ctx, nil))
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/4)
		defer cancel()
	}
	err := t.await(ctx)
	if err != nil {
		t.account.turns.mu.Lock()
		defer t.account.turns.mu.Unlock()
		t.began = time.Now()
	}
}

// RunIfIdle does very short work without a turn, and charges for it. It does nothing if other work has to wait.
func (a *Account) RunIfIdle(work func()) {
	if a.congested() {
		return
	}
	began := time.Now()
	work()
	a.Charge(time.Since(began))
}

func (a *Account) congested() bool {
	if a == nil {
		return false
	}
	a.turns.mu.Lock()
	defer a.turns.mu.Unlock()
	return a.turns.waiting.Len() > 0 || a.Debt() > 0
}

// grantLocked grants as many turns as the limit allows, and wakes their owners, except that of caller.
func (a *Account) grantLocked(caller *Turn) {
	q := &a.turns
	for q.waiting.Len() > 0 && q.timer == nil && q.taken < a.maxTurns() {
		debt := a.Debt()
		if debt > 0 && !q.served {
			a.grantAfterLocked(debt)
			return
		}
		t := q.waiting.Remove(q.waiting.Front()).(*Turn)
		t.place = nil
		t.granted = true
		q.served = false
		q.taken++
		if t != caller {
			t.wake()
		}
	}
	if q.waiting.Len() == 0 {
		q.stopTimerLocked()
	}
}

// grantAfterLocked grants a turn when the present debt is paid. Later debts do not postpone that, or work that takes no
// turns could keep the queue waiting for ever.
func (a *Account) grantAfterLocked(debt time.Duration) {
	q := &a.turns
	var timer *time.Timer
	timer = time.AfterFunc(debt, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.timer == timer {
			q.timer = nil
			q.served = true
			a.grantLocked(nil)
		}
	})
	q.timer = timer
}

func (q *turnQueue) stopTimerLocked() {
	if q.timer != nil {
		q.timer.Stop()
		q.timer = nil
	}
	q.served = false
}

// forgiveDebt starts afresh after a change of the limit.
func (a *Account) forgiveDebt() {
	a.turns.mu.Lock()
	defer a.turns.mu.Unlock()
	a.paidUntil.Store(0)
	a.turns.stopTimerLocked()
	a.grantLocked(nil)
}

func (a *Account) maxTurns() int64 {
	percent := a.maxCPU.Load()
	if percent == 0 {
		return math.MaxInt64
	}
	return (percent + 99) / 100
}
