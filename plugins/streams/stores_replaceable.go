package streams

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// leadsMethod takes a stream's ID, and fails unless the server leads that stream. The caller's own replica cannot tell
// who does, because it may be too damaged to open.
const (
	leadsMethod  = "stream.leads"
	leadsTimeout = 2 * time.Second
)

var errNotLeading = errors.New("this server does not lead the stream")

func leadsHandler(node *consensus.Node) transport.Handler {
	return func(_ context.Context, _ string, stream []byte) ([]byte, error) {
		for _, g := range node.Groups() {
			if id := g.ID(); bytes.Equal(id[:], stream) && g.Status().Leading {
				return nil, nil
			}
		}
		return nil, errNotLeading
	}
}

// replaceable implements storefault.Replaceable.
func (m *storeManager) replaceable(stream [15]byte) bool {
	r := m.Replication()
	if r == nil {
		return false
	}
	a, self := r.Meta.Get(stream), r.Meta.Name()
	if a == nil {
		return false
	}
	if a.Role(self) == meta.Obsolete {
		return r.Meta.Current()
	}
	return slices.ContainsFunc(a.Holders(), func(server string) bool {
		if server == self {
			return false
		}
		ctx, cancel := context.WithTimeout(m.Context, leadsTimeout)
		defer cancel()
		_, err := r.Transport.Call(ctx, server, leadsMethod, stream[:])
		return err == nil
	})
}
