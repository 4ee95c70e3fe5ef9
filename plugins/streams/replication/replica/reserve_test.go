package replica

import (
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

func TestNearlyFullDiskLeavesNoQuota(t *testing.T) {
	t.Parallel()
	crowded, roomy := false, consensus.Quota{Size: 5, Free: 1 << 30, Overdraft: 1 << 27}
	quota := withDiskReserve(func() consensus.Quota { return roomy }, func() bool { return crowded })
	if got := quota(); got != roomy {
		t.Errorf("with room on the disk: %+v", got)
	}
	crowded = true
	if got := quota(); got.Size != roomy.Size || got.Free >= 0 || got.Overdraft != reserveOverdraft {
		t.Errorf("with a nearly full disk: %+v", got)
	}
}
