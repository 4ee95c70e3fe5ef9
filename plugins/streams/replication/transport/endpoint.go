package transport

import "github.com/trellismq/trellis/core/broker"

// Endpoint is a transport's connection to NATS.
type Endpoint interface {
	Subscribe(subject string) error
	// Send leaves Reached false only if a message is known to have had no receiver.
	Send(batch []broker.Outgoing) error
	Close()
}

// serviceEndpoint is the default endpoint, a service of the broker.
type serviceEndpoint struct {
	*broker.Service
	account string
}

func (o Options) connectService(receive func(packet []byte)) (Endpoint, error) {
	service, err := o.Broker.NewService(broker.ServiceOptions{
		Name: "replication", NoEcho: true, NonBlocking: true, MaxPending: 2 * maxLinks * window,
		Handle: func(m *broker.Message) { receive(m.Body()) },
	})
	return serviceEndpoint{service, o.Account}, err
}

func (e serviceEndpoint) Subscribe(subject string) error {
	return e.Service.Subscribe(e.account, subject, "")
}

func (e serviceEndpoint) Send(batch []broker.Outgoing) error { return e.Service.Send(e.account, batch) }
