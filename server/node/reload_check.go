package node

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// RestartError means that a server can start with a configuration, but cannot switch to it in a reload.
type RestartError struct{ Err error }

func (e *RestartError) Error() string { return e.Err.Error() }

func (e *RestartError) Unwrap() error { return e.Err }

// CheckReload says, without starting anything, whether a server with c.Options could reload what c.Load returns. The
// options must have passed [Modules.Resolve]. It returns a *RestartError for a change that needs a restart, and another
// error for an invalid configuration. It does not see what depends on stored data, ports or plugins.
func CheckReload(ctx context.Context, c Config) (warnings []string, err error) {
	alone, err := c.Load()
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(c.Modules.Resolve(alone, c.Registry), checkPorts(c.Options, alone)); err != nil {
		return nil, err
	}
	next, err := c.Load() // again, because Resolve has filled in what a start implies
	if err != nil {
		return nil, err
	}
	n := New(ctx, c)
	defer n.cancel()
	warnings, err = n.checkChange(next)
	if err != nil {
		return nil, &RestartError{redactChange(err, c.Options, next)}
	}
	return warnings, nil
}

// checkChange runs the checks of apply on a server that has not started, as if it had.
func (n *Node) checkChange(next *config.Options) (warnings []string, err error) {
	old := n.Options()
	for _, c := range n.components {
		c.started = c.enabled(old)
	}
	if _, err := n.admit(old, next); err != nil {
		return nil, err
	}
	if check, found := module.Find[wiring.StoreChange](n.host); found {
		return check(old, next, host.Inspect(n.config.Registry))
	}
	return nil, nil
}

// admit refuses a change that the two configurations alone rule out, and returns the components that it restarts.
func (n *Node) admit(old, next *config.Options) ([]*component, error) {
	if err := n.config.Modules.validate(next, old); err != nil {
		return nil, err
	}
	restarts, err := n.restarts(old, next)
	if err != nil {
		return nil, err
	}
	err = cmp.Or(n.checkOperatorChange(old, next), config.Refused(old, next), checkPorts(old, next))
	if err != nil {
		return nil, err
	}
	if configured.OperatorMode(old) != configured.OperatorMode(next) ||
		!slices.Equal(old.Operator.TrustedKeys, next.Operator.TrustedKeys) {
		return nil, errors.New("config reload not supported for TrustedOperators")
	}
	return restarts, nil
}

// checkPorts refuses a change after which a port would not work. A restart is no remedy for it.
func checkPorts(old, next *config.Options) error {
	return cmp.Or(checkMonitoringPorts(next), refuseLostCertificate(old, next))
}
