package jetstream

import (
	"slices"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
)

// An account whose default_js_domain is empty shares the API across its leaf node connections. While it has no
// JetStream here, this server does not subscribe to its requests, so that only the other side answers them.

// sharingAccounts returns the accounts whose default domain is empty. The system account always has the API.
func sharingAccounts(o *config.Options) (names []string) {
	for name, domain := range o.DefaultJSDomain {
		if domain == "" && name != configured.SystemAccount(o) {
			names = append(names, name)
		}
	}
	return names
}

// followSharing subscribes to the API of an account that shares it if JetStream is enabled for that, and unsubscribes
// otherwise.
func (js *JetStream) followSharing(name string) {
	if !slices.Contains(js.sharing, name) {
		return
	}
	if err := contract.Of(js.Broker).SuspendEverywhere(js.env.Service, name, js.account(name) == nil); err != nil {
		js.Log.Error("Failed to subscribe to the JetStream API", "account", name, "error", err)
	}
}
