package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// transformDrivers tells the planner of transforms, beside their drivers, whether it can know all accounts.
type transformDrivers struct {
	*host.Plugins
	node *Node
}

func (d transformDrivers) ResolvesAccounts() bool {
	return d.node.auth.ResolvesAccounts() || d.node.willResolveAccounts.Load()
}

// transformsComponent owns the transform pipeline.
func transformsComponent(n *Node) module.Component {
	return module.Component{
		Name: "transforms",
		Start: func(ctx context.Context, o *config.Options) error {
			getBroker := func() *broker.Broker { return n.broker }
			drivers := transformDrivers{n.plugins, n}
			n.transforms = transforms.NewTransforms(drivers, getBroker, n.clock.Now, host.NewLog(n.pluginLog()))
			module.Provide(n.host, n.transforms)
			module.Provide(n.host, &n.pluginLines)
			if err := wiring.ApplyInitial(ctx, n.transforms, o); err != nil {
				return fmt.Errorf("cannot open the transforms: %w", err)
			}
			n.warnOfSelections(o)
			n.warnOfSkips(o)
			return nil
		},
		Prepare: func(ctx context.Context, old, next *config.Options) (config.Change, error) {
			change, err := n.transforms.Prepare(ctx, old, next)
			if err != nil {
				return nil, err
			}
			if change == nil {
				return module.OnCommit(func() { contract.Of(n.broker).Transforms().FinishReload(func() {}) }), nil
			}
			return pipelineChange{change, n, next}, nil
		},
		Stop: func(ctx context.Context) {
			if err := n.transforms.Close(ctx); err != nil {
				n.log.Errorf("Error closing the transforms: %v", err)
			}
		},
		Monitor: func(s *monitor.Source) {
			s.Transforms = func() []monitor.Transform { return allTransformStats(n.transforms) }
			s.Explain = func(o monitor.TransformzOptions) []monitor.Transform { return n.explain(o) }
		},
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{system.About(wiring.Transformz.Serve(n.transformz))}
		},
	}
}

// pipelineChange installs a pipeline together with the new mappings, and warns once it has the deployed transforms too.
type pipelineChange struct {
	config.Change
	node    *Node
	options *config.Options
}

// Commit implements config.Change.
func (c pipelineChange) Commit() {
	contract.Of(c.node.broker).Transforms().FinishReload(c.Change.Commit)
	c.node.warnOfSelections(c.options)
	c.node.warnOfSkips(c.options)
}

func (n *Node) warnOfSkips(o *config.Options) {
	for _, skip := range n.transforms.Skips(o, "") {
		n.log.Warnf("%s", skip)
	}
}

func allTransformStats(t *transforms.Transforms) []monitor.Transform {
	var all []monitor.Transform
	for _, u := range t.Usage() {
		all = append(all, transformStats(u))
	}
	return all
}

func transformStats(u transforms.Usage) monitor.Transform {
	return monitor.Transform{
		Name: u.Name, Driver: u.Driver, Calls: u.Calls, Messages: u.Messages, Failures: u.Failures,
		Quarantined: u.Quarantined, CallTime: u.CallTime, MessageTime: u.MessageTime,
		Verdicts: monitor.Verdicts(u.Verdicts), Hooks: u.Hooks, Subjects: u.Subjects,
		VersionCallTime: u.VersionCallTime, Recent: monitor.Recent(u.Recent),
	}
}

// explainTimeout bounds how long /transformz waits for the transforms' results.
const explainTimeout = 2 * time.Second

// explain returns the transforms that a message on the given subject would pass, in order.
func (n *Node) explain(o monitor.TransformzOptions) []monitor.Transform {
	ctx, cancel := context.WithTimeout(context.Background(), explainTimeout)
	defer cancel()
	query := transforms.Question{Subject: o.Subject, Account: o.Account, Connection: auth.ConnectionType(o.Kind)}
	if in, found := n.accounts.Lookup(cmp.Or(o.Account, config.DefaultAccount)); found {
		query.Mappings = in.Mappings()
	}
	var all []monitor.Transform
	for _, e := range n.transforms.Explain(ctx, query) {
		stats := transformStats(e.Usage)
		stats.On, stats.Subject = e.Hook.String(), e.Subject
		stats.DependsOn, stats.Becomes = e.Dependence.String(), e.Becomes
		if e.Skipped {
			stats.Answer = "skipped"
		} else if e.Dependence != transform.OnMessage {
			stats.Answer = e.Answer.String()
		}
		all = append(all, stats)
	}
	return all
}
