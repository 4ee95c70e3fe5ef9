package decision

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

var errHangs = errors.New("timed out")

func about(user, subject string, b *Batch) Question {
	return Question{Request: &auth.Request{User: user, Subject: subject}, Batch: b}
}

func newBatch() *Batch { return &Batch{OnCall: func() bool { return true }} }

// ask makes a call that takes a time and then returns result.
func ask(q *Queue, question Question, takes time.Duration, result error) error {
	return q.Do(context.Background(), question, func() error {
		time.Sleep(takes)
		return result
	})
}

func TestABatchThatHasBegunIsFinishedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, batches := NewQueue(1), []*Batch{newBatch(), newBatch(), newBatch()}
		var calls sync.WaitGroup
		var order []int
		for i := range 9 {
			calls.Go(func() {
				_ = q.Do(t.Context(), about("ann", fmt.Sprint(i), batches[i%3]), func() error {
					order = append(order, i%3)
					time.Sleep(time.Millisecond)
					return nil
				})
			})
			synctest.Wait()
		}
		calls.Wait()
		if got := fmt.Sprint(order); got != "[0 0 0 1 1 1 2 2 2]" {
			t.Errorf("the batches have had their calls in the order %s", got)
		}
		if len(q.turns)+len(q.origins.records)+q.begun.Len() > 0 {
			t.Error("the idle queue is not empty")
		}
	})
}

func TestOnlyAQueueThatMovesIsWorthALongWait(t *testing.T) {
	for _, result := range []error{nil, errHangs} {
		synctest.Test(t, func(t *testing.T) {
			q, errs := NewQueue(1), make(chan error, 100)
			for i := range cap(errs) {
				go func() { errs <- ask(q, about(fmt.Sprint(i), fmt.Sprint(i), newBatch()), time.Second/2, result) }()
			}
			timeouts := 0
			for range cap(errs) {
				if errors.Is(<-errs, wait.ErrQueueTimeout) {
					timeouts++
				}
			}
			if (timeouts > 0) != (result != nil) {
				t.Errorf("with the result %v, %d questions have timed out in the queue", result, timeouts)
			}
		})
	}
}

func TestFailuresAreBlamedOnWhatTheyHaveInCommon(t *testing.T) {
	type pair struct{ user, subject string }
	rooms := []pair{{"ann", "a"}, {"ann", "b"}, {"bob", "a"}, {"bob", "b"}, {"eve", "a"}, {"eve", "b"}}
	for name, c := range map[string]struct{ failed, suspect, innocent []pair }{
		"one question": {rooms[:1], rooms[:1], rooms[1:]},
		"a user":       {rooms[:2], []pair{{"ann", "c"}}, rooms[2:]},
		"two rooms":    {rooms, []pair{{"joe", "a"}, {"joe", "b"}}, []pair{{"ann", "c"}}},
	} {
		q := NewQueue(4)
		for _, p := range c.failed {
			_ = ask(q, about(p.user, p.subject, nil), 0, errHangs)
		}
		for _, p := range c.innocent {
			if q.IsSuspect(about(p.user, p.subject, nil)) {
				t.Errorf("%s: %v is suspect", name, p)
			}
		}
		for _, p := range c.suspect {
			question := about(p.user, p.subject, nil)
			question.Account = "OTHER"
			if q.IsSuspect(question) || !q.IsSuspect(about(p.user, p.subject, nil)) {
				t.Errorf("%s: %v must be suspect, in its own account only", name, p)
			}
		}
		first := about(c.suspect[0].user, c.suspect[0].subject, nil)
		if ask(q, first, 0, nil) != nil || q.IsSuspect(first) {
			t.Errorf("%s: an answer does not end the suspicion", name)
		}
	}
}

func TestANewQuestionPassesABacklogOfUnrelatedQuestionsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(4)
		var calls sync.WaitGroup
		for i := range 100 {
			calls.Go(func() { _ = ask(q, about(fmt.Sprint(i), fmt.Sprint(i), nil), 2*time.Second, errHangs) })
		}
		time.Sleep(time.Second)
		began := time.Now()
		if err := ask(q, about("ann", "lobby", nil), 0, nil); err != nil || time.Since(began) > time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		calls.Wait()
	})
}

func TestADistantBackendThatAnswersGetsTheIdleCalls(t *testing.T) {
	const calls, questions, distance = 32, 640, 600 * time.Millisecond
	for _, first := range []time.Duration{distance, time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			q := NewQueue(calls)
			_ = ask(q, about("ann", "lobby", nil), first, nil)
			var all sync.WaitGroup
			began := time.Now()
			for i := range questions {
				single := newBatch()
				single.Single = true
				all.Go(func() { _ = ask(q, about("fleet", fmt.Sprint(i), single), distance, nil) })
			}
			all.Wait()
			if took := time.Since(began); took > (questions/calls+2)*distance {
				t.Errorf("after a first answer in %v, the questions take %v", first, took)
			}
		})
	}
}

func TestAnAnswerAboutASubjectExcusesOneFailureButNotTwo(t *testing.T) {
	for failures, want := range map[int]bool{1: false, 2: true} {
		q := NewQueue(4)
		for range failures {
			_ = ask(q, about("ann", "lobby", nil), 0, errHangs)
		}
		_ = ask(q, about("bob", "lobby", nil), 0, nil)
		if got := q.IsSuspect(about("ann", "lobby", nil)); got != want {
			t.Errorf("suspect after %d failures: %t", failures, got)
		}
	}
}
