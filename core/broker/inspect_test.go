package broker

import (
	"reflect"
	"testing"
)

// The garbage collector marks larger objects one by one. With 10,000 closed connections on record, that slows down a
// server whose clients come and go.
func TestAClosedConnectionIsKeptInAtMost512Bytes(t *testing.T) {
	t.Parallel()
	if size := reflect.TypeFor[Connection]().Size(); size > 512 {
		t.Fatalf("a Connection has %d bytes", size)
	}
}

func numbersOf(r *closedRing) (ids []uint64) {
	for _, c := range r.all() {
		ids = append(ids, c.ID)
	}
	return ids
}

func TestClosedRing(t *testing.T) {
	t.Parallel()
	r := closedRing{capacity: 3}
	for id := range uint64(5) {
		r.add(&Connection{ID: id + 1})
		if ids := numbersOf(&r); ids[len(ids)-1] != id+1 || len(ids) > 3 {
			t.Errorf("after %d: %v", id+1, ids)
		}
	}
	if ids := numbersOf(&r); ids[0] != 3 {
		t.Errorf("kept %v", ids)
	}
	none := closedRing{}
	none.add(&Connection{ID: 1})
	if len(none.all()) != 0 {
		t.Error("a ring without room keeps something")
	}
}

// Connections with very many subscriptions do not fill the memory: the oldest lose theirs first.
func TestClosedRingBoundsInterest(t *testing.T) {
	t.Parallel()
	r := closedRing{capacity: 4}
	for id := range uint64(6) {
		r.add(&Connection{ID: id, Subscriptions: 40_000, interest: make([]Interested, 40_000)})
		held := 0
		for _, c := range r.all() {
			held += len(c.interest)
		}
		if held != r.interest || held > maxClosedInterest {
			t.Fatalf("after %d: holds %d, counted %d", id, held, r.interest)
		}
	}
	all := r.all()
	if len(all[0].interest) != 0 || len(all[3].interest) != 40_000 || all[0].Subscriptions != 40_000 {
		t.Errorf("oldest holds %d of %d, newest %d", len(all[0].interest), all[0].Subscriptions, len(all[3].interest))
	}
	r.add(&Connection{ID: 9, interest: make([]Interested, maxClosedInterest+1)})
	if last := r.all()[3]; last.ID != 9 || last.interest != nil {
		t.Errorf("more than all together may have: %d", len(last.interest))
	}
}
