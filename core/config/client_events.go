package config

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/sdk/option"
)

// clientEventsOption makes the option that chooses the client events of an account, which the text names.
func clientEventsOption(account string) *option.Of[[]string] {
	known := strings.Join(clientevent.Names(), ", ")
	return option.TextOrList("client_events").
		Check(func(n *option.Node, names []string) {
			for _, name := range names {
				if !slices.Contains(clientevent.Names(), name) {
					n.Errorf("client_events has the unknown event %q; choose from %s", name, known)
				}
			}
		}).
		Doc("Events that the server publishes below $CLIENT in " + account + ": " + known + ".")
}
