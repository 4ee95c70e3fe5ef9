package engine_test

import (
	"errors"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestOnlyTheAffectedGetOfAGroupFails(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{
		"removed": engine.ErrNotFound, "erased": engine.ErrNotFound, "damaged": engine.ErrUnreadable,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newFixture(t, "memory", engine.Settings{})
			h.publish("a", "b", "c", "d")
			lookups := []*engine.Lookup{{Seq: 4}, {Seq: 2}, {Seq: 1}, {Seq: 4}}
			group := engine.NewGetGroup(h.stream, lookups)
			if name == "damaged" {
				h.faults.damaged.Store(2)
				defer h.faults.damaged.Store(0)
			}
			group.Prefetch(t.Context())
			if name != "damaged" {
				if err := h.stream.Remove(t.Context(), 2, name == "erased"); err != nil {
					t.Fatal(err)
				}
			}
			var f storage.Frame
			for i, q := range lookups {
				_, err := group.Get(t.Context(), i, &f)
				if q.Seq == 2 && !errors.Is(err, want) || q.Seq != 2 && (err != nil || f.Records[0].Seq != q.Seq) {
					t.Errorf("message %d: got %+v and %v", q.Seq, f.Records, err)
				}
			}
		})
	}
}
