package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

var (
	errNoConfigFile = errors.New("can only reload config when a file is provided using -c or --config")
	errIncomplete   = errors.New("the configuration is applied, but a part that it enables has not started")
)

// Reload reads the configuration again and applies all of it or none of it. It logs the outcome. The context bounds
// only the wait for an earlier reload. If a newly enabled component fails to start, the new options still apply, the
// error says so, and the next reload tries again.
func (n *Node) Reload(ctx context.Context) error {
	return n.whileServing(ctx, func() error {
		_, err := n.reloadFile()
		return err
	})
}

// ReloadFrom is Reload with another source, which later reloads use too if this one succeeds.
func (n *Node) ReloadFrom(ctx context.Context, load Loader) error {
	return n.whileServing(ctx, func() error {
		_, err := n.reload(load)
		return err
	})
}

// reload also returns the options that it has loaded, if any, whether it has applied them or not.
func (n *Node) reload(load Loader) (*config.Options, error) {
	var next *config.Options
	err := errNoConfigFile
	if load != nil {
		next, err = load()
	}
	if err == nil {
		active := n.Options()
		err = redactChange(n.apply(next), active, next)
	}
	if err != nil && !errors.Is(err, errIncomplete) {
		n.log.Errorf("Failed to reload server configuration: %s", withPosition(err))
		return next, err
	}
	n.load = load
	n.refusedReload.Store(nil)
	n.log.Noticef("Reloaded server configuration (%s)", next.Digest)
	return next, err
}

// redactChange removes the texts of both configurations' ${file:PATH} references from the error of a reload.
func redactChange(err error, old, next *config.Options) error {
	return filetext.Of(old.Written).Err(filetext.Of(next.Written).Err(err))
}

// withPosition returns the text of err on one line, followed by the position if it is a syntax error.
func withPosition(err error) string {
	text := strings.TrimSuffix(err.Error(), "\n")
	if syntax, ok := errors.AsType[*conf.SyntaxError](err); ok {
		text += " (" + syntax.Pos.String() + ")"
	}
	return text
}

// apply switches all components to the next options, or changes nothing and returns the reason. The exception is
// errIncomplete.
func (n *Node) apply(next *config.Options) error {
	old := n.Options()
	if privateDir, found := module.Find[wiring.PrivateStoreDir](n.host); found && !configured.StoreDir(next) {
		next.StoreDir = privateDir()
	}
	defer n.releaseUnconfiguredPlugins()
	restarts, err := n.admit(old, next)
	if err != nil {
		return err
	}
	owners := []config.Owner{committing(func() {
		// The differences are logged first, so that they reach the old log destination.
		for _, line := range config.ReloadLines(config.Diff(old, next)) {
			n.log.Noticef("%s", line)
		}
		n.stopComponents(func(c *component) bool { return !c.enabled(next) || slices.Contains(restarts, c) })
	})}
	var startErr error
	for _, c := range n.components {
		switch {
		case !c.enabled(next), n.postponed(c):
		case !c.started, slices.Contains(restarts, c):
			owners = append(owners, committing(func() {
				if startErr == nil { // later components may need the one that has failed
					startErr = n.startEnabled(c, next)
				}
			}))
		case c.Prepare != nil:
			owners = append(owners, prepareFunc(c.Prepare))
		}
	}
	reload := func() error { return config.Reload(n.ctx, owners, old, next) }
	if n.plugins != nil { // nil in a node without the core's components
		err = n.plugins.RetryKeepingDown(reload)
	} else {
		err = reload()
	}
	if err != nil {
		return err
	}
	n.setOptions(next)
	if leafs := n.Leafs(); leafs != nil {
		leafs.ReviewJetStream() // only now, because it reads the active options
	}
	n.awaitRechecks()
	return cmp.Or(startErr, n.Failure())
}

// startEnabled starts a component that a reload has enabled, and stops it again if that fails.
func (n *Node) startEnabled(c *component, o *config.Options) error {
	err := filetext.Of(o.Written).Err(n.startComponents([]*component{c}, o))
	if err == nil {
		c.startFailure.Store(nil)
		return nil
	}
	n.log.Errorf("%v", err)
	c.startFailure.Store(&err)
	n.stopComponents(func(other *component) bool { return other == c })
	return fmt.Errorf("%w: %w", errIncomplete, err)
}

// committing returns an owner that prepares nothing and runs commit when the reload is committed.
func committing(commit func()) config.Owner {
	return prepareFunc(func(context.Context, *config.Options, *config.Options) (config.Change, error) {
		return module.OnCommit(commit), nil
	})
}
