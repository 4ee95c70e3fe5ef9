package delivery

import (
	"fmt"
	"testing"
)

// Acknowledgements and the reply subjects of imported services would only evict others. The latest is still found.
func TestSingleUseSubjectsAreNotCached(t *testing.T) {
	t.Parallel()
	c := matchCache{budget: &cacheBudget{limit: 1 << 20}}
	for _, test := range []struct {
		subject string
		kept    bool
	}{{"$JS.ACK.S.C.1.7.7.1700000000.0", false}, {"$JS.ACK.S.C.1.8.8.1700000000.0", false}, {"_R_.a.b", false}, {"$JS.ACKS", true}, {"orders.new", true}} {
		subject := []byte(test.subject)
		if c.find(subject) != nil {
			t.Fatalf("%s: found before it was kept", subject)
		}
		p, kept := c.allocate(subject)
		if kept != test.kept {
			t.Errorf("%s: kept: %v", subject, kept)
		}
		if p.subject = subject; kept {
			c.store(p, 0)
		}
		if found := c.find(subject); found != p || (c.entries[test.subject] != nil) != test.kept {
			t.Errorf("%s: found: %v, among %d kept", subject, found != nil, len(c.entries))
		}
	}
}

func TestDoorkeeperTellsNewSubjectsFromThoseThatComeBack(t *testing.T) {
	t.Parallel()
	var d doorkeeper
	mistakes := 0
	for i := range 200_000 {
		if d.seen(fmt.Append(nil, "_INBOX.client.", i)) {
			mistakes++
		}
	}
	if mistakes > 30 {
		t.Errorf("%d subjects that came once were recognised", mistakes)
	}
	const subjects = 10_000
	recognised := make(map[int]bool)
	for i := range 30 * subjects {
		if n := i % subjects; !recognised[n] && d.seen(fmt.Append(nil, "orders.", n)) {
			recognised[n] = true
		}
	}
	if len(recognised) < subjects*99/100 {
		t.Errorf("%d of %d subjects that came 30 times were recognised", len(recognised), subjects)
	}
}
