//go:build integration

package deployments

import (
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

func TestRemovingAllOfAnOwnerLeavesNothingForTheNextOne(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	ctx, app, sys := t.Context(), all[0].as("app"), all[1].as("sys")
	app.deploy(stamp(1), module(t, "stamp"))
	app.deploy(mapping("stopped", "a", "b"), nil)
	_, err := app.Remove(ctx, api.Request{Name: "stopped"})
	check(t, err)
	all[0].as("other").deploy(stamp(7), module(t, "stamp"))

	_, err = app.RemoveAll(ctx, "APP")
	expectError(t, err, api.Forbidden, "system account")
	for _, operator := range []string{"", "SYS"} {
		_, err = sys.RemoveAll(ctx, operator)
		expectError(t, err, api.Invalid, "tenant")
	}
	_, err = sys.Remove(ctx, api.Request{Owner: "APP", Name: "stamp", All: true})
	expectError(t, err, api.Invalid, "without a name")
	expectVersion(t, "1", all...)

	all[2].Stop()
	awaitMembers(all[:2]...)
	for _, want := range []int{2, 0} {
		removed, err := sys.RemoveAll(ctx, "APP")
		if err != nil || len(removed) != want {
			t.Fatalf("removed %+v, want %d: %v", removed, want, err)
		}
	}
	all[2].start()
	expectVersion(t, "", all...)
	awaitMembers(all...)
	for _, name := range []string{"stamp", "stopped"} {
		_, err = all[2].as("app").History(ctx, api.Request{Name: name})
		expectError(t, err, api.NotFound)
		_, err = app.Rollback(ctx, api.Request{Name: name})
		expectError(t, err, api.NotFound)
	}
	if got := all[2].as("other").version("orders.probe"); got != "7" {
		t.Errorf("another owner runs version %q", got)
	}
	app.deploy(stamp(2), module(t, "stamp"))
	d, err := app.History(ctx, api.Request{Name: "stamp"})
	if err != nil || len(d.History) != 1 || d.Current.Number != 1 {
		t.Errorf("the next owner has %+v: %v", d, err)
	}
}
