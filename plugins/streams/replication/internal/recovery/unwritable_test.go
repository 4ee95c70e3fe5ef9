package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNoLossIsOfferedWhileAReplicaCannotWrite(t *testing.T) {
	t.Parallel()
	replica := func(server, unwritable string) Replica {
		return Replica{
			Server: server, LastTerm: 2, LastIndex: 9, Voters: []string{"a", "b", "c"}, Leaderless: time.Minute,
			Unwritable: unwritable,
		}
	}
	plan := Decide([]Replica{replica("a", ""), replica("b", "no space left")}, Operator)
	namesDisk := strings.Contains(plan.Condition.Summary, "disk of server b, where writes fail: no space left")
	if plan.Action != Wait || plan.Condition.Loss != "" || !slices.Equal(plan.Unwritable, []string{"b"}) || !namesDisk {
		t.Errorf("with a full disk, the plan is %+v", plan)
	}
	if plan := Decide([]Replica{replica("a", "")}, Operator); plan.Action != Restart {
		t.Errorf("once that server is stopped, the plan is %+v", plan)
	}
}
