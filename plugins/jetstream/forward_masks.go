package jetstream

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// checkForwardOfLeaf refuses a forward that a leaf node asks for, if a deliver transform hides its messages from that
// leaf node. A forward crosses the connection as it is stored.
func (r *request) checkForwardOfLeaf(s *stream, c *api.ConsumerConfig) error {
	kind := header.Get(r.header, rights.LeafField)
	if len(kind) == 0 {
		return nil
	}
	filters := slices.DeleteFunc(append([]string{c.FilterSubject}, c.FilterSubjects...), func(filter string) bool {
		return filter == ""
	})
	for _, t := range r.js.transformsOf(r.accountName) {
		m := snapshotMask{t, localName(t, r.accountName)}
		passesFilters := len(filters) == 0 || slices.ContainsFunc(filters, m.selectsSome)
		if hidesMessages(t, transform.OnDeliver, []auth.ConnectionType{auth.ConnectionType(kind)}) &&
			passesFilters && m.selectsIn(s) {
			return api.ErrConsumerCreate.With(fmt.Sprintf("the forward would give the leaf node the messages that the "+
				"transform %q hides from it; create the consumer as a client of the hub, or give the transform "+
				"`except_kinds: [LEAFNODE, LEAFNODE_WS]`", m.name))
		}
	}
	return nil
}
