package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/header"
)

// A request for a consumer carries its requester's rights to the stream's leader; see package rights.

// userRights returns the subjects of its own account on which a source may publish.
func (pc *publishCheck) userRights() rights.Set {
	if pc.from.isHub() {
		return pc.from.leaf.Gate.UserRights()
	}
	return rights.Of(pc.permissions.PublishLists())
}

// addUserRights narrows the rights in a request to those of its source.
func (pc *publishCheck) addUserRights(m *Message) {
	granted := rights.Read(m.Header()).Intersect(pc.userRights())
	if !granted.Covers(">") {
		*m = *m.withBlock(granted.AddTo(m.Subject, m.Header(), m.Body(), pc.from.sender.MaxPayload()), m.Body())
	}
}

// markForwardOfLeaf tells the stream's leader that a leaf node asks for a forward, which no deliver transform sees.
func (pc *publishCheck) markForwardOfLeaf(m *Message) {
	if !pc.from.isHub() || !pc.batch.stagesActive() {
		return
	}
	if _, _, forwards := rights.ConsumerDestinations(m.Body()); forwards != "" {
		*m = *m.withBlock(header.AppendSet(nil, m.Header(), rights.LeafField, []byte(pc.from.leaf.Type)), m.Body())
	}
}

// hasDenyList reports whether a deny list may keep stored messages from a source.
func (pc *publishCheck) hasDenyList() bool {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.HasDenyList()
	}
	return pc.permissions.NeedsDeliveryFilter(">", "")
}

// hides reports whether a deny list keeps the messages that are stored under a subject from a source.
func (pc *publishCheck) hides(name []byte) bool {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.Denies(name)
	}
	return pc.permissions.DeliveryDenied(name, "")
}

// hiddenSubjects returns the patterns of the stored subjects that deny lists keep from a source.
func (pc *publishCheck) hiddenSubjects() []string {
	if pc.from.isLeaf() {
		return pc.from.leaf.Gate.HiddenSubjects()
	}
	return pc.permissions.HiddenSubjects()
}

// addHiddenSubjects adds those of its source to a request whose response no deny list can check.
func (pc *publishCheck) addHiddenSubjects(m *Message) {
	block := rights.AddHidden(m.Header(), m.Body(), pc.hiddenSubjects(), pc.from.sender.MaxPayload())
	*m = *m.withBlock(block, m.Body())
}

// withRights returns the header block of a request that crosses an import, with the requester's rights in the
// exporting account. e is the entry there.
func (im *importer) withRights(r *serviceRoute, e *matchEntry, m *Message, block []byte) []byte {
	granted := rights.Read(m.Header())
	if m.requester == nil { // this is its first import
		granted = granted.Intersect(im.publishCheck.userRights())
	}
	var imports []*exchange.Service
	for _, service := range r.from.imports.Load().services {
		if service.exporter == r.service.exporter {
			imports = append(imports, service.Service)
		}
	}
	granted = granted.Across(imports)
	administers := len(e.services) == 0 &&
		slices.ContainsFunc(rights.RepublishRequests(r.entry.subject), granted.Covers)
	if administers {
		granted = rights.All()
	}
	return granted.AddTo(r.entry.subject, block, m.Body(), im.from.sender.MaxPayload())
}
