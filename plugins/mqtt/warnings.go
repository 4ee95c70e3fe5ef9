package mqtt

import (
	"fmt"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// Warnings names the streams and transforms for which clients are waiting.
func (m *service) Warnings() (all []wiring.PluginCondition) {
	if m.listener.Load() == nil {
		return nil
	}
	for _, h := range m.state.HoldUps() {
		clients := "1 MQTT client"
		if h.Clients > 1 {
			clients = fmt.Sprintf("%d MQTT clients", h.Clients)
		}
		name := diagnosis.StreamName(h.Account, h.Stream)
		advice := "The clients get their acknowledgements when the stream has stored their messages. Make room in " +
			"it, or bring its servers, store or transforms back. To let the clients go on without it, remove their " +
			"subjects from the stream."
		if h.Stream == "" {
			name = "transform:" + h.Transform
			clients += fmt.Sprintf(" of account %q", h.Account)
			advice = "The clients get their acknowledgements when the transform has decided on their messages. " +
				"Bring its plugin or its service back, or raise its limit."
		}
		summary := fmt.Sprintf("holds up %s: %s", clients, h.Reason)
		all = append(all, wiring.PluginCondition{Name: name, Condition: diagnosis.Warn(summary, advice)})
	}
	return all
}
