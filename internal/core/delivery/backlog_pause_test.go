package delivery

import (
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
)

func TestBacklogPausesPublishersLaterWithMoreMemory(t *testing.T) {
	t.Parallel()
	for memory, mark := range map[int64]int64{16 << 20: 2 << 20, 256 << 20: 32 << 20, 16 << 30: 64 << 20} {
		var budgets budget.Table
		budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: memory} })
		for _, bytes := range []int64{mark, mark + 1} {
			b := transformBacklog{worker: &backlogWorker{budget: budgets.Of("A")}, bytes: bytes}
			if got := b.needsPauseLocked(); got != (bytes > mark) {
				t.Errorf("with %d of %d bytes, the pause is %v", bytes, memory, got)
			}
		}
	}
}
