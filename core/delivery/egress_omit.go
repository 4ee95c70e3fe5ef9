package delivery

import "github.com/trellismq/trellis/core/delivery/mqttcopy"

// A transform may count its messages, as a rate limit does. So a deliver hook is omitted for a message of which none of
// its receivers would get the results.

// omitUnneededHooks marks those hooks.
func (it *egressItem) omitUnneededHooks(from *profile) {
	e, m := it.entry, &it.message
	if !e.hasPeers && (m.kind.IsStored() || !mqttcopy.HasStoredCopy(m.Header())) {
		return
	}
	for i, h := range e.hooks {
		it.outputs[i].omitted = h.isDeliver()
	}
	keep := func(d *destination) {
		if !it.omits(d.hook) || !d.needsDeliverHook(from, m) {
			return
		}
		it.outputs[d.hook.index].omitted = false
		if shared := d.hook.shared; shared != nil {
			it.outputs[shared.index].omitted = false
		}
	}
	e.eachDestination(keep)
	if e.replyPath != nil {
		keep(e.replyPath)
	}
}

// omits reports whether h is omitted for the message. h may be nil.
func (it *egressItem) omits(h *egressHook) bool { return h != nil && it.outputs[h.index].omitted }

// needsDeliverHook reports whether d would get what its deliver hook makes of a message.
func (d *destination) needsDeliverHook(from *profile, m *Message) bool {
	t := d.sub.target
	if t.peer != nil {
		return !d.passesToLeaf(m)
	}
	session, ok := t.encoder.(SessionEncoder)
	return !ok || m.kind.IsStored() || !session.DeliversStoredCopy(d.sub.key, m, from.pathTo(d))
}
