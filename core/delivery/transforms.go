package delivery

import "github.com/trellismq/trellis/core/delivery/runner"

// Transforms returns the server's transforms. Replace them with SetStages.
func (d *Dispatcher) Transforms() *runner.Runner { return &d.transforms }

// SubscriberRenamed invalidates all cached matches if a deliver transform reads the subscriber's user name.
func (d *Dispatcher) SubscriberRenamed() {
	if d.transforms.Current().DeliverReadsSubscriber() {
		for _, a := range d.ActiveAccounts() {
			a.interest.Invalidate()
		}
	}
}

// runnerHost is a dispatcher as a [runner.Host].
type runnerHost struct{ dispatcher *Dispatcher }

func (h runnerHost) Account(name string) (*runner.Account, error) {
	a, err := h.dispatcher.Account(name)
	if err != nil {
		return nil, err
	}
	return &a.transforms, nil
}

func (h runnerHost) MaxPayload() int64 { return h.dispatcher.limits.Load().MaxPayload }

func (h runnerHost) IsClosedSubject(account string, name []byte) bool {
	return h.dispatcher.IsClosedSubject(account, name)
}
