package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// reloadTimeout is how long a server waits for the others to reload a plugin. A command waits for a minute.
const reloadTimeout = 50 * time.Second

// serveReload reloads a plugin on this server, or on all servers of the cluster.
func (p pluginControl) serveReload(r observe.Request) (any, error) {
	switch r.Scope {
	case "":
		warning, err := p.reloadAndLog(r.Name)
		if warning == "" {
			return nil, err
		}
		return observe.Response{Servers: []observe.Report{{Server: p.broker.Name(), Warning: warning}}}, nil
	case observe.Server:
		unreached := p.unreachedServers()
		warning, err := p.reloadAndLog(r.Name)
		return observe.Report{Unreached: unreached, Warning: warning}, err
	case observe.Cluster:
		return p.reloadEverywhere(r.Name)
	}
	return nil, fmt.Errorf("unknown scope %q, want %s or %s", r.Scope, observe.Server, observe.Cluster)
}

func (p pluginControl) reloadAndLog(name string) (warning string, err error) {
	if err := p.reloadPlugin(name); err != nil {
		p.log.Errorf("Failed to reload plugin %s: %v", name, err)
		return "", err
	}
	warning = p.uncheckedLogins(name)
	if warning != "" {
		p.log.Warnf("Plugin %s: %s", name, warning)
	}
	return warning, nil
}

// uncheckedLogins says how many connections stay on the verdict of a plugin's earlier code, or returns "".
func (p pluginControl) uncheckedLogins(name string) string {
	selects := p.auth.NotRechecked(name)
	if selects == nil {
		return ""
	}
	count := p.broker.Sessions().CountLogins(selects)
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("connections that stay without a check by the new code: %d. "+
		"To check them, give the authenticator %s and reload the configuration",
		count, syntaxOf(p.Options()).Format(snippet.Set("recheck", "5m")))
}

// reloadEverywhere returns a report for each server. One that has no error has reloaded the plugin.
func (p pluginControl) reloadEverywhere(name string) (*observe.Response, error) {
	own := observe.Report{Server: p.broker.Name(), ID: p.broker.ID()}
	var reloading sync.WaitGroup
	reloading.Go(func() {
		warning, err := p.reloadAndLog(name)
		own.Warning = warning
		if err != nil {
			own.Error = err.Error()
		}
	})
	unreached := p.unreachedServers()
	ctx, cancel := context.WithTimeout(p.ctx, reloadTimeout)
	defer cancel()
	reports, err := p.askPeers(ctx, observe.Reload.Name(), observe.Request{Scope: observe.Server, Name: name})
	reloading.Wait()
	if err != nil {
		return nil, err
	}
	for _, r := range reports { // the others may remember a server that this one has never met
		unreached = append(unreached, r.Unreached...)
	}
	reports = append(reports, own)
	// Such a server may be running with the old plugin, also if it has connected meanwhile.
	reports = withUnreached(reports, append(unreached, p.unreachedServers()...))
	return p.clusterResponse(reports), nil
}

func (n *Node) unreachedServers() []string {
	if router := n.Router(); router != nil {
		return router.Unreached()
	}
	return nil
}
