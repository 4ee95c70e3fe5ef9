package changeover

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/migration/importstate"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

const (
	statusMethod  = importstate.StatusMethod
	offerMethod   = "changeover.offer"
	statusTimeout = 5 * time.Second
	offerTimeout  = time.Minute
)

// stage is how far a server is in the import of a cluster. The numbers are part of the protocol between servers.
type stage int

const (
	uninvolved stage = iota // it has no source, or has joined without it
	offering                // it has read its source
	imported                // it has stored its part of an agreement
	committing              // it is checking that all others have
	committed               // all have, and the agreement is final
	placed                  // the cluster has assigned its part
	finished                // all parts are assigned, and clients are served
)

// status is what a server tells the others of its import.
type status struct {
	Stage stage
	// Offer is the digest of its offer, until it has committed.
	Offer string `json:",omitempty"`
	// Agreement is the digest of the gathering whose layout it has imported.
	Agreement string `json:",omitempty"`
	// Decisions are those of its operator.
	Decisions []string `json:",omitempty"`
}

// exchange asks the other servers about their imports, and answers them.
type exchange struct {
	network *transport.Transport
	status  *transport.Method[struct{}, status]
	offer   *transport.Method[struct{}, *offer]
	offers  map[string]*offer // the last one of each server
}

func newExchange(network *transport.Transport, own func() status, offered func() *offer) *exchange {
	x := &exchange{network: network, offers: make(map[string]*offer)}
	x.status = transport.NewMethod(network, statusMethod, transport.JSON,
		func(context.Context, struct{}) (status, error) { return own(), nil })
	x.offer = transport.NewMethod(network, offerMethod, transport.JSON,
		func(context.Context, struct{}) (*offer, error) { return offered(), nil })
	x.status.Serve()
	x.offer.Serve()
	return x
}

// Answer tells the other servers that this one has nothing to import, or has finished. p may be nil.
func Answer(network *transport.Transport, p *Plan) {
	var own status
	if p != nil && p.record.Cluster.Agreement != "" {
		own = status{Stage: finished, Agreement: p.record.Cluster.Agreement}
	}
	newExchange(network, func() status { return own }, func() *offer { return nil })
}

// poll returns the statuses of the servers that answer, including this one.
func (x *exchange) poll(ctx context.Context) map[string]status {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	servers := append([]string{x.network.Name()}, x.network.Peers()...)
	answers, failures := make([]status, len(servers)), make([]error, len(servers))
	var calls sync.WaitGroup
	for i, server := range servers {
		calls.Go(func() { answers[i], failures[i] = x.status.Call(ctx, server, struct{}{}) })
	}
	calls.Wait()
	statuses := make(map[string]status)
	for i, server := range servers {
		if failures[i] == nil {
			statuses[server] = answers[i]
		}
	}
	return statuses
}

// gather fetches the offers that have changed. It leaves out a server that does not send its offer.
func (x *exchange) gather(ctx context.Context, statuses map[string]status) *gathering {
	present := make(map[string]*offer)
	for server, s := range statuses {
		if s.Stage == uninvolved {
			present[server] = nil
		} else if o := x.fetch(ctx, server, s.Offer); o != nil {
			present[server] = o
		}
	}
	return gather(present)
}

// fetch returns a server's offer with the given digest, or nil.
func (x *exchange) fetch(ctx context.Context, server, digest string) *offer {
	if known := x.offers[server]; known != nil && known.Digest == digest {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	o, err := x.offer.Call(ctx, server, struct{}{})
	if err != nil || o == nil || o.Digest != digest {
		return nil
	}
	x.offers[server] = o
	return o
}
