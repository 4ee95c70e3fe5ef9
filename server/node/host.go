package node

import (
	"context"
	"net"
	"net/http"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// newHost returns a module's access to the server.
func (n *Node) newHost(m module.Module) *module.Host {
	noteResource := func() { n.resourceUsers.Store(m.Name, nil) }
	return &module.Host{
		Context: n.ctx, Log: host.NewLog(n.log), Clock: n.clock,
		Broker:  func() *broker.Broker { return n.broker },
		Options: n.Options,
		Settings: func(o *config.Options) *option.Settings {
			return m.ReadSettings(o, new(option.Report)) // validate has reported its problems
		},
		ForCaller: func(c module.Caller) module.Connector {
			return func() (net.Conn, error) { return n.connectCaller(c) }
		},
		ForAccount: func(account string) module.Connector {
			noteResource()
			return func() (net.Conn, error) { return n.connectAccount(m.Name, account) }
		},
		ForReader: func(caller uint64, subject string) module.Reader { return n.newReader(m.Name, caller, subject) },
		TLS:       n.clientTLS,
		Listen: func(ctx context.Context, network, address string) (net.Listener, error) {
			noteResource()
			listener, err := n.network.Listen(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return n.descriptors.Guard(listener, descriptors.Clients, m.Name), nil
		},
		Dial: n.network.DialContext,
		HandleHTTP: func(path string, handler http.Handler) {
			n.pages = append(n.pages, page{module: m.Name, path: path, handler: handler})
		},
		Go: func(run func()) {
			noteResource()
			n.background.Go(run)
		},
		AskPeers: n.askMembers, CheckArrivals: func() error { return n.metaGroup().CheckArrivals() },
		Fail:     n.fail,
		Provided: &n.provided,
	}
}

// Host returns the core's own access to the values that modules provide.
func (n *Node) Host() *module.Host { return n.host }

// control implements [wiring.Control].
type control struct{ *Node }

func (c control) Process() wiring.Process {
	p := wiring.Process{
		Log: c.log, PluginLog: host.NewLog(c.pluginLog()),
		ForceDebugf: c.config.ForceDebugf, ForceTracef: c.config.ForceTracef,
		Network: c.network, Quit: c.config.Quit,
		DontListen: c.config.DontListen, TemporaryStore: c.config.TemporaryStore,
		QuitIfLameDuck: c.config.QuitIfLameDuck,
	}
	if p.ForceDebugf == nil {
		p.ForceDebugf = c.log.Debugf
	}
	if p.ForceTracef == nil {
		p.ForceTracef = c.log.Tracef
	}
	return p
}

func (c control) Lacks(name string) bool { return c.config.Modules.Lacks(name) }

func (c control) Serving() bool { return c.serving.Load() }

func (c control) Exclusively(ctx context.Context, do func() error) error {
	return c.exclusively(ctx, do)
}

func (c control) WhileServing(ctx context.Context, do func() error) error {
	return c.whileServing(ctx, do)
}

func (c control) SetProgress(status string)    { c.progress.set(status) }
func (c control) ReportProgress(status string) { c.progress.report(status) }

func (c control) Postpone(need wiring.Need)       { c.unmet[need].Store(true) }
func (c control) Postponed(need wiring.Need) bool { return c.unmet[need].Load() }

func (c control) Resume(need wiring.Need) error {
	c.unmet[need].Store(false)
	return c.startWaiting()
}

func (c control) UsesEngine(o *config.Options) bool {
	return slices.ContainsFunc(c.components, func(c *component) bool { return c.UsesEngine && c.enabled(o) })
}

func (c control) CloseUnpinned(old, next *config.TLS, types ...auth.ConnectionType) {
	c.closeUnpinned(old, next, types...)
}

func (c control) ObserveFor(ctx context.Context, verb string, user broker.Grant, body []byte) (any, error) {
	return pluginControl(c).observeFor(ctx, verb, user, body)
}

func (c control) RoutedServers() map[string]string { return c.routedServers() }

func (c control) Serves(id, verb string) bool {
	return c.broker.Interested(c.broker.SystemAccount(), serverRequest(id, verb))
}

func (c control) Ask(ctx context.Context, id, verb string, body []byte) ([]byte, error) {
	requests := c.serverRequester()
	defer requests.Close()
	request := sdk.Request{Account: c.broker.SystemAccount(), Subject: serverRequest(id, verb), Body: body}
	reply, err := requests.Request(ctx, &request)
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return reply, err
}

// metaGroup returns the server's part in a JetStream cluster.
func (n *Node) metaGroup() wiring.MetaGroup {
	if group, found := module.Find[wiring.MetaGroup](n.host); found {
		return group
	}
	return noMetaGroup{}
}

// noMetaGroup stands in for module streams.
type noMetaGroup struct{}

func (noMetaGroup) Extension() leaf.Extension { return leaf.Extension{} }
func (noMetaGroup) Discover()                 {}
func (noMetaGroup) Members() []string         { return nil }
func (noMetaGroup) CheckArrivals() error      { return nil }
