//go:build integration

package deployments

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
)

// backUp returns the file with a backup of a running server, which it restarts for that.
func (p *process) backUp(name string) string {
	p.t.Helper()
	p.Stop()
	p.store("backup", "--out", name)
	p.start()
	return p.Path(name)
}

func awaitVersion(t *testing.T, want string, all ...*process) {
	t.Helper()
	for _, p := range all {
		app := p.as("app")
		poll.Until(t, func() error {
			header := app.pass("orders.probe", "x").Header
			if header.Get("Version") != want || header.Get("Status") != "" {
				return fmt.Errorf("%s delivers %v, want version %q", p.name, header, want)
			}
			return nil
		})
	}
}

func TestRestoredClusterEndsWithTheDeploymentsOfItsNewestBackup(t *testing.T) {
	t.Parallel()
	old := startSingle(t, jetStream+block)
	old.as("app").deploy(stamp(1), module(t, "stamp"))
	first := old.backUp("first")
	old.as("app").deploy(stamp(2), module(t, "stamp"))
	upgraded := old.backUp("upgraded")
	_, err := old.as("app").Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	removed := old.backUp("removed")

	all := newCluster(t, 3, jetStream+block)
	all[0].store("restore", "--from", first)
	start(all...)
	awaitMembers(all...)
	awaitVersion(t, "1", all...)
	late := all[2]
	comeWith := func(backup string) {
		late.Stop()
		late.options.Dir = t.TempDir()
		late.store("restore", "--from", backup)
		late.start()
	}
	comeWith(upgraded)
	awaitVersion(t, "2", all...)
	comeWith(removed)
	awaitVersion(t, "", all...)

	t.Log("what is changed elsewhere after the founding stays out")
	old.as("app").deploy(stamp(3), module(t, "stamp"))
	comeWith(old.backUp("later"))
	awaitVersion(t, "", late, all[0], all[1])
}
