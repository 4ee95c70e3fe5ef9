package commit

import (
	"errors"
	"testing"
)

func TestWaiterLearnsOfARejectionThatPrecedesIt(t *testing.T) {
	t.Parallel()
	var q Queue[struct{}, int]
	var complete func()
	q.Init(func(Group[struct{}, int]) { q.Detach() }, func(f func()) { complete = f })
	entry := &Entry[struct{}, int]{Rejected: ErrStopped}
	serial := q.Push(entry)
	q.Finish(entry, nil)
	complete()
	select {
	case err := <-q.Watch(serial).Result():
		if !errors.Is(err, ErrStopped) {
			t.Errorf("the result is %v", err)
		}
	default:
		t.Error("the waiter has no result")
	}
}
