package console

import (
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/sdk/transform"
)

// MayTransform implements [backend.Host].
func (h *consoleHost) MayTransform(account, subject string) bool {
	sessions, o := h.Broker().Sessions(), h.Options()
	core := contract.Of(h.Broker())
	applies := func(hook transform.Hooks, account string) bool {
		return core.Transforms().Delegate(account).Applies(hook, []byte(subject))
	}
	if applies(transform.OnDeliver, account) || applies(transform.OnImport, account) {
		return true
	}
	for _, exporter := range core.ActiveAccountNames() { // the account may import another's JetStream API
		if exporter != account && applies(transform.OnExport, exporter) {
			return true
		}
	}
	// The stream may be behind a leaf node connection, where the transforms are unknown.
	usesRemoteStreams := !configured.JetStream(o) || o.LeafNodes != nil && len(o.LeafNodes.Remotes) > 0
	return usesRemoteStreams && sessions.LeafCount(account) > 0
}
