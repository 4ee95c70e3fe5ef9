package delivery

import (
	"fmt"
	"hash/maphash"

	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// ClientEvents returns the queues of the accounts' client events.
func (d *Dispatcher) ClientEvents() *clientevent.Queues { return d.clientEvents }

// EventTypes returns the types of client events that the account has in the current generation.
func (a *Account) EventTypes() clientevent.Types { return a.rules.Load().events }

// eventHost is a dispatcher as a [clientevent.Host].
type eventHost struct{ *Dispatcher }

// PublishEvents publishes as a client does that has no user and may publish on the closed subjects.
func (h eventHost) PublishEvents(account string, events []clientevent.Event) {
	a := h.ActiveAccount(account)
	if a == nil { // it has been removed, with all its receivers
		return
	}
	own := &Target{id: h.lastID.Add(1), kind: KindClient}
	p := new(Publisher)
	p.Init(h.Dispatcher, SourceConfig{Kind: KindClient, Own: own, Type: auth.Standard},
		&eventSender{(*serverSender)(h.Dispatcher), transform.Identity{Account: account}})
	defer p.Close()
	p.source.from.sendsFor = forEvents
	p.source.Bind(a, nil)
	p.source.Begin()
	for i := range events {
		name, body := events[i].Message()
		status := p.Publish(new(BuildMessage(nil, account, name, nil, nil, body)))
		if status == netio.Parked {
			status = p.Await()
		}
		if status == netio.Closed {
			h.DropEvents(account, len(events)-i-1, "the server shuts down")
			return
		}
	}
	p.finishQueued()
}

var eventSeed = maphash.MakeSeed()

func (h eventHost) DropEvents(account string, count int, why string) {
	if count == 0 {
		return
	}
	h.drops.Report(drops.ClientEvent, int64(count), maphash.String(eventSeed, account), func() string {
		return fmt.Sprintf("the receivers of client events in account %q: %s", account, why)
	})
}

// eventSender is the [Sender] of client events. It has no client to tell of their fate.
type eventSender struct {
	*serverSender
	identity transform.Identity
}

func (*eventSender) Name() string                    { return "client events" }
func (s *eventSender) Identity() *transform.Identity { return &s.identity }
func (s *eventSender) MaxPayload() int64             { return s.limits.Load().MaxPayload }

func (s *eventSender) Errorf(format string, args ...any) {
	s.config.Log.Errorf("Client events of account %q - %s", s.identity.Account, fmt.Sprintf(format, args...))
}

// DeniedSubject is called if a mapping leads to a subject on which no client may publish.
func (s *eventSender) DeniedSubject(name []byte) string {
	s.Errorf("Publish Violation - Subject %q", name)
	return ""
}
