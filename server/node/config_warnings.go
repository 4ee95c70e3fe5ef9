package node

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/plugins/module"
)

// configWarningsComponent logs the warnings that follow from the configuration alone. It precedes every component
// that can fail a start or a reload, because a warning may be the only line that names the cause.
func configWarningsComponent(n *Node) module.Component {
	return module.Component{
		Name: "configuration warnings",
		Start: func(_ context.Context, o *config.Options) error {
			n.warnOfSettings(o)
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			n.warnOfSettings(next)
			n.warnOfUnusedBudgets(next)
			return nil, nil
		},
	}
}

func (n *Node) warnOfSettings(o *config.Options) {
	for _, warning := range o.ReplacedSecrets {
		n.log.Warnf("%s", warning)
	}
	for _, line := range ineffectiveSettings(o) {
		n.log.Warnf("%s", line)
	}
}

// warnOfUnusedBudgets requires the authenticators, which may define further accounts.
func (n *Node) warnOfUnusedBudgets(o *config.Options) {
	for _, line := range filetext.Of(o.Written).Lines(unusedBudgets(o, n.auth.ResolvesAccounts())) {
		n.log.Warnf("%s", line)
	}
}
