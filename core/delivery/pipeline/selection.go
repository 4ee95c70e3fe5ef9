package pipeline

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// EgressHooks are the hooks on the way to receivers.
const EgressHooks = transform.OnExport | transform.OnImport | transform.OnDeliver

// AllHooks are the publish, ingest and egress hooks.
const AllHooks = transform.OnPublish | transform.OnIngest | EgressHooks

// clientTypes are the types of connection by which transforms can select clients.
var clientTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.MQTT, auth.MQTTWS, auth.InProcess, auth.Module,
}

// readerTypes are those for which deliver transforms run.
var readerTypes = append(slices.Clip(clientTypes), auth.Leafnode, auth.LeafnodeWS)

// Selects reports whether a transform applies to a subject for any client of an account, or on deliver for any reader.
// A stage without a name only watches the messages.
func (s *Stage) Selects(account string, name []byte) bool {
	types := clientTypes
	if s.Hook == transform.OnDeliver {
		types = readerTypes
	}
	return s.Name != "" &&
		slices.ContainsFunc(types, func(t auth.ConnectionType) bool { return s.Concerns(account, t, name) })
}

// AnyStage reports whether test holds for a stage at one of the hooks that may apply to an account.
func (p *Pipeline) AnyStage(hooks transform.Hooks, account string, test func(*Stage) bool) bool {
	for ; hooks != 0; hooks &= hooks - 1 {
		stages := p.For(hooks&-hooks, account)
		for i := range stages {
			if test(&stages[i]) {
				return true
			}
		}
	}
	return false
}

// SelectedAt reports whether a transform at one of the hooks selects a message by its subject, which may be nil, or by
// an origin.
func (p *Pipeline) SelectedAt(hooks transform.Hooks, account string, name, block []byte) bool {
	origins := origin.Of(name, block)
	return p.AnyStage(hooks, account, func(s *Stage) bool {
		applies := func(name []byte) bool { return s.Selects(account, name) }
		return name != nil && applies(name) || slices.ContainsFunc(origins, applies)
	})
}

// EscapesByImport reports whether a transform of the receiving account selects a subject, but not what an import makes
// of it.
func (p *Pipeline) EscapesByImport(hook transform.Hooks, account string, before, after []byte) bool {
	return !bytes.Equal(before, after) && p.AnyStage(hook, account, func(s *Stage) bool {
		return s.Selects(account, before) && !s.Selects(account, after)
	})
}

// SelectsByName reports whether a transform selects a subject, and not just by a pattern of wildcards.
func (s *Stage) SelectsByName(account string, name []byte) bool {
	return s.Selects(account, name) && !s.Selects(account, []byte(ArbitrarySubject))
}

// ArbitrarySubject matches only patterns of wildcards. Those also match the inboxes of clients with their own prefix.
const ArbitrarySubject = "-.-.-"
