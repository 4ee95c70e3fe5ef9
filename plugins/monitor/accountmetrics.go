package monitor

import (
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/jwtread"
)

// accountTime bounds how long a scrape reads account JWTs, which a plugin may be slow to return.
const accountTime = 2 * time.Second

// accountSample is what /accountz says about an account. The limits are those of its JWT, and zero without one.
type accountSample struct {
	*broker.AccountState
	described Described
	limits    jwt.OperatorLimits
	jetStream bool
}

var accountzMetrics = []metric[*accountSample]{
	gaugeOf("client_connections", "Current client connections.", func(a *accountSample) int { return a.Connections }),
	gaugeOf("leafnode_connections", "Leaf node connections.", func(a *accountSample) int { return a.LeafNodes }),
	gaugeOf("subscriptions", "Subscriptions.", func(a *accountSample) int { return a.Interest.Subscriptions }),
	gaugeOf("is_system", "1 for the system account.", func(a *accountSample) float64 { return boolValue(a.IsSystem) }),
	gaugeOf("expired", "1 if the JWT has expired.",
		func(a *accountSample) float64 { return boolValue(a.described.Expired) }),
	gaugeOf("complete", "0 if an account that it imports from is missing.",
		func(a *accountSample) float64 { return boolValue(!a.described.Incomplete) }),
	gaugeOf("jetstream_enabled", "1 if it has JetStream.",
		func(a *accountSample) float64 { return boolValue(a.jetStream) }),
	gaugeOf("limit_subs", "The JWT's limit of subscriptions.", func(a *accountSample) int64 { return a.limits.Subs }),
	gaugeOf("limit_data", "The JWT's limit of bytes.", func(a *accountSample) int64 { return a.limits.Data }),
	gaugeOf("limit_payload", "The JWT's limit of a message's size.",
		func(a *accountSample) int64 { return a.limits.Payload }),
	gaugeOf("limit_imports", "The JWT's limit of imports.", func(a *accountSample) int64 { return a.limits.Imports }),
	gaugeOf("limit_exports", "The JWT's limit of exports.", func(a *accountSample) int64 { return a.limits.Exports }),
	gaugeOf("limit_wildcards", "1 if the JWT allows exports with wildcards.",
		func(a *accountSample) float64 { return boolValue(a.limits.WildcardExports) }),
	gaugeOf("limit_conn", "The JWT's limit of connections.", func(a *accountSample) int64 { return a.limits.Conn }),
	gaugeOf("limit_leaf", "The JWT's limit of leaf nodes.",
		func(a *accountSample) int64 { return a.limits.LeafNodeConn }),
}

// collectAccountz sends the series of the first accounts by name.
func (c *collector) collectAccountz(to chan<- prometheus.Metric, limit int64, id string) {
	source := &c.monitor.source
	hasJetStream := make(map[string]bool)
	if streams := source.streams(JszOptions{}); streams != nil {
		for _, a := range streams.Accounts {
			hasJetStream[a.ID] = true
		}
	}
	start := time.Now()
	for i, state := range source.Broker.InspectAccounts() {
		if int64(i) >= limit || time.Since(start) > accountTime {
			return
		}
		sample := accountSample{AccountState: &state, jetStream: hasJetStream[state.Name]}
		sample.described, _ = source.Described(state.Name)
		if claims, err := jwtread.Account(sample.described.Document, nil); err == nil {
			sample.limits = claims.Limits
		}
		collect(to, c.accountz, &sample, id, state.Name, state.Label)
	}
}
