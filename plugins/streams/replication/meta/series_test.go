package meta

import (
	"fmt"
	"testing"
)

func TestIDOfALostHistoryNeverCountsAsIssued(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		l := newLeader(t, "", "", "")
		l.do(request{Op: opCreate, Spec: stream("COMMON", 1)})
		snapshot := l.state.cluster
		lost := l.do(request{Op: opCreate, Spec: stream("LOST", 1)}).ID
		l.state.cluster = snapshot
		if restarts {
			l.ownSeries = series{}
		}
		l.do(request{Op: opCreate, Spec: stream("OTHER", 1)})
		if l.state.cluster.issued(lost) {
			t.Errorf("restarts=%t: the lost ID counts as issued", restarts)
		}
	}
}

func TestSeriesGrowOnlyWithRestartsAndUpToALimit(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	for i := range maxSeries + 2 {
		l.ownSeries = series{}
		l.do(request{Op: opCreate, Spec: stream(fmt.Sprint("A", i), 1)})
		l.do(request{Op: opCreate, Spec: stream(fmt.Sprint("B", i), 1)})
		if got := len(l.state.cluster.Series); got != min(i+1, maxSeries) {
			t.Fatalf("%d series after %d starts", got, i+1)
		}
	}
}

func TestDeletionKeepsASeriesFromBeingForgotten(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	var ids []ID
	createAfterAStart := func() {
		l.ownSeries = series{}
		ids = append(ids, l.do(request{Op: opCreate, Spec: stream(fmt.Sprint("S", len(ids)), 1)}).ID)
	}
	for range maxSeries {
		createAfterAStart()
	}
	l.do(request{Op: opDelete, ID: ids[0]})
	l.release(ids[0])
	createAfterAStart()
	if !l.state.disowns("n1", ids[0], 0) {
		t.Error("the latest deletion is forgotten")
	}
	l.do(request{Op: opDelete, ID: ids[1]})
	l.release(ids[1])
	if !l.state.disowns("n1", ids[1], 0) {
		t.Error("a stream of a forgotten series has left no tombstone")
	}
}
