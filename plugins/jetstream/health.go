package jetstream

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// HealthIssue is one finding of a health check.
type HealthIssue struct {
	// Account, Stream and Consumer locate the issue. The last one that is not empty is at fault.
	Account, Stream, Consumer string
	Missing                   bool   // the caller asked about something that does not exist
	Warning                   bool   // the issue does not make the check fail
	Text                      string // in the words of nats-server, where it has the same issue
	Advice                    string // the next step, for doctor; it may be empty
}

// Health checks all accounts, or the named account, stream or consumer. An empty name selects all.
func (js *JetStream) Health(account, stream, consumer string) (issues []HealthIssue) {
	if account != "" && js.isExpired != nil && js.isExpired(account) {
		return []HealthIssue{js.expiredIssue(account)}
	}
	if js.cluster != nil {
		issues = js.cluster.health(account, stream, consumer)
		if err := js.Broker.IngestOutage("", nil); err != nil && account == "" {
			text := fmt.Sprintf("JetStream cannot lead the streams that need %v", err)
			issues = append(issues, HealthIssue{Warning: true, Text: text})
		}
		return issues
	}
	if account != "" {
		a := js.account(account)
		if a == nil || a.empty() {
			text := fmt.Sprintf("JetStream account %q not found", account)
			return []HealthIssue{{Account: account, Missing: true, Text: text}}
		}
		return a.health(stream, consumer)
	}
	for _, name := range js.Waiting() {
		if _, known := js.Broker.InspectAccount(name); !known {
			text := fmt.Sprintf("JetStream account '%s' could not be resolved", name)
			issues = append(issues, HealthIssue{Account: name, Warning: js.isWithdrawn(name), Text: text})
		}
	}
	for _, a := range js.sortedAccounts() {
		issues = append(issues, a.health("", "")...)
	}
	for _, store := range js.Engine.OfflineEncryptedStores() { // no account lists their streams
		text := "JetStream streams with encrypted names could not be recovered: " + storeNotConfigured(store)
		issues = append(issues, HealthIssue{Text: text})
	}
	return append(issues, js.storageIssues()...)
}

// expiredIssue is only for a check that names the account. An expired account is no fault of the server.
func (js *JetStream) expiredIssue(account string) HealthIssue {
	format := "JetStream account '%s' is expired"
	if js.cluster != nil {
		format = "JetStream account %q is expired"
	}
	return HealthIssue{Account: account, Text: fmt.Sprintf(format, account)}
}

// isWithdrawn reports whether an account that is not served is meant to be so. Its streams are then leftovers, and no
// fault of the server.
func (js *JetStream) isWithdrawn(account string) bool {
	if js.StaticAccounts {
		return !js.isUnreachable(account)
	}
	return hasKey(js.withdrawn, account)
}

// isUnreachable reports whether it is unknown if an account may use JetStream, because its resolver has failed.
func (js *JetStream) isUnreachable(account string) bool { return hasKey(js.unreachable, account) }

func hasKey(set *sync.Map, key string) bool {
	if set == nil {
		return false
	}
	_, found := set.Load(key)
	return found
}

// notEnabled returns the error for an account that is not enabled. An outage of its resolver is no verdict.
func (js *JetStream) notEnabled(account string) error {
	if js.isUnreachable(account) {
		return api.ErrClusterNotAvailable
	}
	return api.ErrNotEnabledForAccount
}

// storageIssues warns of the server's limits that are exceeded.
func (js *JetStream) storageIssues() (issues []HealthIssue) {
	for _, storage := range []api.Storage{api.FileStorage, api.MemoryStorage} {
		if js.storageFull(storage, 0) {
			advice := "Its streams refuse messages. " + storageAdvice(storage)
			issues = append(issues, HealthIssue{Warning: true, Text: js.describeFull(storage), Advice: advice})
		}
	}
	return issues
}

// empty reports whether the account has no streams, served or offline.
func (a *account) empty() bool {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.streams.byName.Len()+len(a.offline) == 0
}

func (a *account) health(stream, consumer string) (issues []HealthIssue) {
	offline := a.offlineReasons()
	for _, name := range slices.Sorted(maps.Keys(offline)) {
		if stream == "" || stream == name {
			text := fmt.Sprintf("JetStream stream '%s > %s' could not be recovered", a.name, name)
			if offline[name] == loneReason {
				text += ": " + loneReason
			}
			issues = append(issues, HealthIssue{Account: a.name, Stream: name, Text: text})
		}
	}
	if stream == "" {
		for _, s := range a.sortedStreams() {
			issues = append(issues, s.health()...)
		}
		return issues
	}
	s, err := a.stream(stream)
	switch {
	case err != nil && len(issues) > 0:
		return issues
	case err != nil:
		text := fmt.Sprintf("JetStream stream %q not found on account %q", stream, a.name)
		return []HealthIssue{{Account: a.name, Stream: stream, Missing: true, Text: text}}
	}
	if _, err := s.consumers.Get(consumer); consumer != "" && err != nil {
		text := fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q", consumer, stream, a.name)
		return []HealthIssue{{Account: a.name, Stream: stream, Consumer: consumer, Missing: true, Text: text}}
	}
	return s.health()
}

// readIssues warns of a stream's unavailable and lost messages.
func readIssues(e *engine.Stream) (issues []HealthIssue) {
	name := e.Name()
	for _, text := range e.Warnings() {
		issues = append(issues, HealthIssue{Account: name.Account, Stream: name.Stream, Warning: true, Text: text})
	}
	return issues
}

// health reports a stream that cannot be written, has messages that cannot be read, or has stopped mirroring.
func (s *stream) health() (issues []HealthIssue) {
	if err := s.engine.Refusing(); err != nil {
		text := fmt.Sprintf("JetStream stream '%s > %s' write error: %s", s.Account, s.Name,
			diagnosis.Explain(diagnosis.StreamName(s.Account, s.Name), err))
		issues = append(issues, HealthIssue{Account: s.Account, Stream: s.Name, Text: text})
	}
	if err := s.upstreams.Conflict(); err != nil {
		text := fmt.Sprintf("JetStream stream '%s > %s' has stopped mirroring: %v", s.Account, s.Name, err)
		issues = append(issues, HealthIssue{Account: s.Account, Stream: s.Name, Warning: true, Text: text})
	}
	issues = append(issues, readIssues(s.engine)...)
	return append(issues, s.ingestIssues()...)
}
