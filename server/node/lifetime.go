package node

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// This file ends what the server keeps for an account or a plugin. docs/design/lifetimes.md lists that state.

// mayForget reports whether the server forgets an account while it is unused.
func (n *Node) mayForget(name string) bool {
	isFromPlugin := n.auth.ResolvesAccounts() && !n.auth.KeepsDocuments()
	return !n.accounts.IsConfigured(name) && (isFromPlugin || n.Options().AccountTemplate(name) != nil)
}

// needsAccount reports whether an account must stay although it has no connections and no subscriptions.
func (n *Node) needsAccount(name string) bool {
	hasData, found := module.Find[wiring.AccountUse](n.host)
	return found && hasData(name) || bindsLeafNodes(n.Options().LeafNodes, name)
}

// bindsLeafNodes reports whether the options, which may be nil, name an account. Such leaf nodes must be able to
// connect again while the account's resolver is down.
func bindsLeafNodes(o *config.LeafNodes, account string) bool {
	if o == nil {
		return false
	}
	for _, remote := range o.Remotes {
		if remote.Account == account {
			return true
		}
	}
	if o.Authorization == nil {
		return false
	}
	for _, user := range o.Authorization.Users {
		if user.Account == account {
			return true
		}
	}
	return o.Authorization.Account == account
}

// releaseIfGone tells the transforms of an account that the server has forgotten, or that a reload has removed.
func (n *Node) releaseIfGone(account string) {
	if _, exists := n.accounts.Lookup(account); !exists && n.listening.Load() {
		n.transforms.ForgetAccount(account)
	}
}

// releaseUnconfiguredPlugins frees the plugins that a reload has removed, or has loaded before it was refused.
func (n *Node) releaseUnconfiguredPlugins() {
	if n.plugins == nil { // a node without the core's components
		return
	}
	o := n.Options()
	var names []string
	for _, u := range n.auth.Usage() {
		names = append(names, "auth/"+u.Name)
	}
	for _, t := range o.Transforms {
		names = append(names, transformPrefix+t.Name)
	}
	if o.Storage != nil {
		for _, store := range o.Storage.Fields {
			names = append(names, "storage/"+store.Key)
		}
	}
	n.plugins.Retain(names)
}
