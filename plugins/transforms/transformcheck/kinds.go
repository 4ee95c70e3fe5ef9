package transformcheck

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
)

// KindWarnings returns one line if a transform selects ordinary clients, and the same users could bypass it through a
// module that o configures.
func KindWarnings(o *config.Options, t *config.Transform) []string {
	hasModules := o.Modules != nil && len(o.Modules.Fields) > 0
	selects := func(kind auth.ConnectionType) bool { return slices.Contains(t.Kinds, string(kind)) }
	selectsClients := selects(auth.Standard) || selects(auth.WebSocket)
	namesModule := selects(auth.Module) || slices.Contains(t.ExceptKinds, string(auth.Module))
	if !hasModules || !selectsClients || namesModule {
		return nil
	}
	return []string{fmt.Sprintf("transform %q: kinds lacks MODULE, so the callers of a module such as the HTTP API "+
		"bypass it; add MODULE, or name the kinds to skip in except_kinds", t.Name)}
}
