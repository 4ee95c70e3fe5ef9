package contract

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
)

// Generation is one configuration of the transforms. A service that runs the publish transforms itself, and then sends
// or stores the results, does both in one generation. Otherwise a reload in between could let a message miss a mask.
type Generation struct {
	dispatcher *delivery.Dispatcher
	held       *delivery.Generation
}

// Acquire returns the current generation, which the caller must release.
func (t Transforms) Acquire() Generation {
	return Generation{t.dispatcher, t.dispatcher.AcquireGeneration()}
}

// Release ends the use of the generation.
func (g Generation) Release() { g.held.Release() }

// Delegate returns the delegate of an account that runs the generation's transforms.
func (g Generation) Delegate(account string) runner.Delegate {
	return g.dispatcher.Transforms().Delegate(account).In(g.held.Pipeline())
}

// Send is [Service.SendAndWait] through the generation's later hooks.
func (g Generation) Send(s *broker.Service, p *pipeline.WaitPolicy, account string, batch []broker.Outgoing) error {
	return ServiceOf(s).receiver().SendAndWait(nil, p, g.held, account, batch)
}
