package meta

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"
)

// consumerChange sets consumers, which are given as pairs of a name and a definition.
func consumerChange(id ID, from uint64, pairs ...string) *ConsumerChange {
	change := &ConsumerChange{Stream: id, From: from, To: ConsumerVersion{Number: from + 1}}
	for i := 0; i < len(pairs); i += 2 {
		change.Add(pairs[i], []byte(pairs[i+1]))
	}
	return change
}

func TestHolderRecordsConsumersFromTheVersionThatItKnows(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		ctx, b := t.Context(), c.servers["b"]
		id := c.assigned(b.Create(ctx, stream("S", 1, "b"), "")).ID
		wantError(t, c.servers["a"].RecordConsumers(ctx, consumerChange(id, 0, "x", "no holder")), ErrConflict)
		wantError(t, b.RecordConsumers(ctx, consumerChange(ID{1}, 0, "x", "no stream")), ErrConflict)
		first := consumerChange(id, 0, "x", "one", "y", "two")
		first.To.Partial = true
		c.check(b.RecordConsumers(ctx, first))
		wantError(t, b.RecordConsumers(ctx, consumerChange(id, 5, "x", "outdated")), ErrConflict)
		began := time.Now()
		c.check(b.RecordConsumers(ctx, consumerChange(id, 1, "y", "", "z", "three")))
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("a change took %v", took)
		}
		for range 2 {
			definitions, version := c.servers["b"].Consumers(id)
			if fmt.Sprintf("%s", definitions) != "map[x:one z:three]" || version != (ConsumerVersion{Number: 2}) ||
				string(c.servers["b"].Consumer(id, "z")) != "three" || c.servers["b"].Consumer(id, "y") != nil {
				t.Errorf("version %+v has %s", version, definitions)
			}
			c.restart("b")
		}

		c.awaitMembers()
		b = c.servers["b"]
		kept := c.assigned(b.Create(ctx, stream("KEPT", 1, "b"), "")).ID
		c.check(b.RecordConsumers(ctx, consumerChange(kept, 0, "x", "kept")))
		c.assigned(b.Delete(ctx, id))
		pass(repairInterval + 2*statusInterval)
		if left := c.keys(b.options.Store, consumerPrefix); len(left) != 2 || b.ConsumerVersion(id).Number != 0 ||
			b.Consumer(kept, "x") == nil {
			t.Errorf("after the deletion of the stream, the store has %v", left)
		}
	})
}

func TestConcurrentChangesOfConsumersShareCommitsOfALimitedSize(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.servers["b"]
		var ids []ID
		for i := range 6 {
			ids = append(ids, c.assigned(b.Create(t.Context(), stream(fmt.Sprint("S", i), 1, "b"), "")).ID)
		}
		for version, test := range []struct{ consumers, bytes, steps int }{
			{1, 1, 2}, {maxStepOps/3 + 1, 1, 4}, {1, maxStepBytes/3 + 1, 4},
		} {
			before := b.Status().LastIndex
			var calls sync.WaitGroup
			for _, id := range ids {
				change := consumerChange(id, uint64(version))
				for i := range test.consumers {
					change.Add(fmt.Sprint(i), make([]byte, test.bytes))
				}
				calls.Go(func() {
					if err := b.RecordConsumers(t.Context(), change); err != nil {
						t.Error(err)
					}
				})
				pass(0) // the first is sent alone, and the others wait for it
			}
			calls.Wait()
			if steps := b.Status().LastIndex - before; steps != uint64(test.steps) {
				t.Errorf("%+v took %d steps", test, steps)
			}
		}

		c.routes.Isolate("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantError(t, b.RecordConsumers(ctx, consumerChange(ids[0], 3, "x", "late")), ErrUnknown)
	})
}

func TestFullChangeOfConsumersIsMarkedAsPartial(t *testing.T) {
	t.Parallel()
	for size, want := range map[int]int{1: maxStepOps, maxStepBytes / 2: 2} {
		var change ConsumerChange
		for i := range want {
			if !change.Add(fmt.Sprint(i), make([]byte, size)) || change.To.Partial {
				t.Fatalf("definition %d of %d bytes does not fit", i, size)
			}
		}
		if change.Add("more", []byte("x")) || !change.To.Partial || len(change.Definitions) != want {
			t.Errorf("it has %d definitions of %d bytes, and is %+v", len(change.Definitions), size, change.To)
		}
	}
}

func TestOnlyTheFirstOfTwoChangesFromOneVersionApplies(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	id := l.do(request{Op: opCreate, Spec: stream("S", 1)}).ID
	q := request{Op: opConsumers, Consumers: []ConsumerChange{
		*consumerChange(id, 0, "x", "first"), *consumerChange(id, 0, "x", "second"),
	}}
	l.do(q)
	if got := l.Consumer(id, "x"); string(got) != "first" {
		t.Errorf("the consumer is %q", got)
	}
}

func TestManyConsumersOfADeletedStreamAreForgottenInSeveralSteps(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	id := l.do(request{Op: opCreate, Spec: stream("S", 1)}).ID
	for version := range uint64(2) {
		change := consumerChange(id, version)
		for i := range maxStepOps - 1 {
			change.Add(fmt.Sprint(version, " ", i), []byte("x"))
		}
		l.do(request{Op: opConsumers, Consumers: []ConsumerChange{*change}})
	}
	l.do(request{Op: opDelete, ID: id})
	for _, want := range []int{maxStepOps - 2, 0} {
		_, err := l.try((*step).forgetConsumers)
		if left, version := l.Consumers(id); err != nil || len(left) != want || (version.Number == 0) != (want == 0) {
			t.Errorf("%d consumers of version %d are left, want %d: %v", len(left), version.Number, want, err)
		}
	}
}
