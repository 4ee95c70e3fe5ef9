package jetstream

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Complaint is something that does not work, in the words that health checks know.
type Complaint struct {
	Account, Stream, Consumer string // what it is about; the last one that is not empty is at fault
	Missing                   bool   // it was asked for, and there is none
	Warning                   bool   // it is worth knowing, and no failure
	Text                      string
}

// Health looks at the streams of all accounts, or at those that are asked for; empty names ask for nothing in particular.
func (js *JetStream) Health(account, stream, consumer string) (all []Complaint) {
	js.mu.RLock()
	names, held := slices.Sorted(maps.Keys(js.accounts)), slices.Sorted(maps.Keys(js.held))
	js.mu.RUnlock()
	if account != "" {
		a := js.account(account)
		if a == nil || len(a.all()) == 0 && a.offlineReasons() == nil {
			return []Complaint{{Account: account, Missing: true, Text: fmt.Sprintf("JetStream account %q not found", account)}}
		}
		return a.health(stream, consumer)
	}
	for _, name := range held {
		if _, known := js.Broker.InspectAccount(name); !known {
			text := fmt.Sprintf("JetStream account '%s' could not be resolved", name)
			all = append(all, Complaint{Account: name, Warning: js.StaticAccounts, Text: text})
		}
	}
	for _, name := range names {
		if a := js.account(name); a != nil {
			all = append(all, a.health("", "")...)
		}
	}
	for _, kind := range []api.Storage{api.FileStorage, api.MemoryStorage} {
		if js.full(kind, 0) {
			all = append(all, Complaint{Warning: true, Text: js.excess(kind)})
		}
	}
	return all
}

func (a *account) health(stream, consumer string) (all []Complaint) {
	offline := a.offlineReasons()
	for _, name := range slices.Sorted(maps.Keys(offline)) {
		if stream == "" || stream == name {
			all = append(all, Complaint{Account: a.name, Stream: name, Text: fmt.Sprintf("JetStream stream '%s > %s' could not be recovered", a.name, name)})
		}
	}
	if stream == "" {
		for _, s := range a.all() {
			all = append(all, s.health()...)
		}
		return all
	}
	s, err := a.stream(stream)
	if err != nil {
		if len(all) == 0 {
			all = []Complaint{{Account: a.name, Stream: stream, Missing: true, Text: fmt.Sprintf("JetStream stream %q not found on account %q", stream, a.name)}}
		}
		return all
	}
	if _, err := s.consumers.get(consumer); consumer != "" && err != nil {
		text := fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q", consumer, stream, a.name)
		return []Complaint{{Account: a.name, Stream: stream, Consumer: consumer, Missing: true, Text: text}}
	}
	return s.health()
}

// health tells why the stream takes no messages, and why it has lost some.
func (s *stream) health() (all []Complaint) {
	if err := s.engine.Refusing(); err != nil {
		all = append(all, Complaint{Account: s.account, Stream: s.name, Text: fmt.Sprintf("JetStream stream '%s > %s' write error: %v", s.account, s.name, err)})
	}
	if reason := s.engine.Lost().Reason; reason != "" {
		all = append(all, Complaint{Account: s.account, Stream: s.name, Warning: true, Text: reason})
	}
	return all
}
