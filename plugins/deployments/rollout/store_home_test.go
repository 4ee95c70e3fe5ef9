package rollout

import (
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

func TestInterruptedMoveKeepsTheLatestRecords(t *testing.T) {
	t.Parallel()
	ctx, module := t.Context(), []byte("module")
	local := func(stores ...Store) *localStore { return &localStore{candidates: func() []Store { return stores }} }
	record := func(name string, number uint64) *committed {
		v := &api.Version{Number: number, Digest: api.Digest(module)}
		history := []api.Change{{Time: time.Unix(int64(number), 0), Version: v}}
		return &committed{Name: name, History: history}
	}
	from, to := Store{Store: openStore(t, "from")}, Store{Store: openStore(t, "to"), Preferred: true}
	source, target := local(from), local(to)
	err := errors.Join(
		source.putModule(ctx, api.Digest(module), module), source.putRecord(ctx, record("uncopied", 2)),
		source.putRecord(ctx, record("changed", 2)), target.putRecord(ctx, record("changed", 1)),
		source.putRecord(ctx, record("left", 1)), target.putRecord(ctx, record("left", 2)),
	)
	_, moveErr := local(to, from).relocate(ctx)
	_, moduleErr := target.module(ctx, api.Digest(module))
	moved, readErr := target.records(ctx)
	if err := errors.Join(err, moveErr, moduleErr, readErr); err != nil || len(moved) != 3 {
		t.Fatalf("%d records have moved: %v", len(moved), err)
	}
	for _, c := range moved {
		if c.Current().Number != 2 {
			t.Errorf("%s has version %d", c.Name, c.Current().Number)
		}
	}
	if left, err := source.records(ctx); err != nil || len(left)+len(source.modules(ctx)) > 0 {
		t.Errorf("the source is not empty: %v", err)
	}
}
