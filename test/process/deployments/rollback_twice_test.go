//go:build integration

package deployments

import (
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
)

// breakThirdVersion deploys two good versions and a broken one, and waits until the servers have rolled that back.
func breakThirdVersion(t *testing.T, all ...*process) {
	app := all[0].as("app")
	app.deploy(stamp(1), module(t, "stamp"))
	app.deploy(stamp(2), module(t, "stamp"))
	breakNextVersion(t, all...)
}

func breakNextVersion(t *testing.T, all ...*process) {
	all[0].as("app").deploy(with(stamp(3), `"config": {"mode": "always"}`), module(t, "trapping"))
	expectOutcome(t, all[0], "stamp", "hello", api.AutoRollback, "failed")
	for _, p := range all {
		p.WaitFor("Automatic rollback")
	}
}

// rollBack runs the command until the automatic rollback has released the name.
func (p *process) rollBack(want string, flags ...string) {
	p.t.Helper()
	poll.Until(p.t, func() error {
		_, err := p.as("app").Rollback(p.t.Context(), api.Request{Name: "stamp", To: 99})
		if failure, _ := errors.AsType[*api.Error](err); failure == nil || failure.Code != api.NotFound {
			return fmt.Errorf("a rollback to an unknown version gives %v", err)
		}
		return nil
	})
	p.expectOutput(want, "app", "rollback", append(flags, "stamp")...)
}

const alreadyRolledBack = "Unchanged: APP/stamp was already rolled back automatically, and version 2"

func TestFirstRollbackAfterAnAutomaticOneChangesNothing(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	breakThirdVersion(t, all...)
	all[1].rollBack(alreadyRolledBack)
	expectVersion(t, "2", all...)
	history, err := all[2].as("app").History(t.Context(), api.Request{Name: "stamp"})
	if err != nil || len(history.History) != 4 {
		t.Errorf("the history is %+v, %v", history, err)
	}
	all[2].rollBack("back to version 1")
	expectVersion(t, "1", all...)
}

func TestRestartRemembersWhetherAnAutomaticRollbackWasAskedFor(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	breakThirdVersion(t, p)
	p.rollBack(alreadyRolledBack)
	breakNextVersion(t, p)
	for _, want := range []string{alreadyRolledBack, "back to version 1"} {
		p.Stop()
		p.start()
		p.rollBack(want)
	}
}

func TestRollbackToAVersionFollowsAnAutomaticOneAtOnce(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	breakThirdVersion(t, p)
	p.rollBack("back to version 1", "--to", "1")
	expectVersion(t, "1", p)
}
