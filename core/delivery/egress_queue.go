package delivery

import "slices"

// The hooks of a queue group's members may have different results, as when a transform reads the subscriber. If they
// leave nothing for the chosen member, a substitute gets the message: another member on this server. Members on other
// servers are no substitutes, because the transforms would run a second time there, or not at all behind a leaf node.

// offerMember offers m to member i of a group, or to a substitute.
func (dl *deliverer) offerMember(g *queueGroup, i int, m *Message) offerResult {
	d := &g.members[i]
	if !m.transformed.leavesNothingFor(d) {
		return dl.offer(d, m)
	}
	var substitutes []*destination
	for j := range g.members {
		if dl.egress.isSubstitute(&g.members[j], m) {
			substitutes = append(substitutes, &g.members[j])
		}
	}
	for len(substitutes) > 0 {
		j := dl.random.below(len(substitutes))
		result := dl.offer(substitutes[j], m)
		if result.accepted {
			return result
		}
		substitutes = slices.Delete(substitutes, j, j+1)
	}
	accepted := dl.egress.sendToShortMember(g, m)
	if accepted {
		return offerResult{accepted: true}
	}
	return dl.offer(d, m) // which tells a consumer that its delivery was withheld
}

// offerToNewMembers offers m to those who have joined its group while it was in the hooks, if these have run for them.
func (eg *egress) offerToNewMembers(g *queueGroup, m *Message) (result offerResult) {
	e := m.transformed.entry
	if eg.from.sendsFor == forBacklog || e.hasCurrentInterest() { // a backlog's entries are not matched
		return result
	}
	current := eg.builder.rebuiltCopy(e)
	i := slices.IndexFunc(current.queues, func(other queueGroup) bool { return other.name() == g.name() })
	if i < 0 {
		return result
	}
	members := current.queues[i].members
	start := eg.random.below(len(members))
	for j := 0; j < len(members) && !result.accepted; j++ {
		d := &members[(start+j)%len(members)]
		same := slices.IndexFunc(e.hooks, d.hook.equal)
		if same >= 0 && !m.transformed.omits(e.hooks[same]) && d.sub.target.subscriber != nil {
			d.hook = e.hooks[same]
			result = result.merge(eg.deliverer.offer(d, m))
		}
	}
	return result
}

// leavesNothingFor reports whether the hooks of d have dropped or rejected the whole message. it may be nil.
func (it *egressItem) leavesNothingFor(d *destination) bool {
	if it == nil {
		return false
	}
	outputs := it.outputsOf(d.hookFor(&it.message))
	return outputs != nil && outputs.len() == 0
}

// isSubstitute reports whether d is a client that can get m, whose hooks have run.
func (eg *egress) isSubstitute(d *destination, m *Message) bool {
	return d.sub.target.subscriber != nil && !m.transformed.leavesNothingFor(d) &&
		eg.readerCheck.check(d, m) == deliverable
}

// hasSubstitutes reports whether hooks have rejected a message only for queue members that have a substitute. The
// publisher is then not told: the rejection would overtake the substitute's response.
func (eg *egress) hasSubstitutes(it *egressItem) bool {
	e := it.entry
	rejectedAt := func(h *egressHook) bool { return it.rejectionAt(h).Reason != "" }
	rejected := func(d destination) bool { return rejectedAt(d.hook) }
	takes := func(d destination) bool { return eg.isSubstitute(&d, &it.message) && !rejected(d) }
	switch {
	case len(e.queues) == 0, slices.ContainsFunc(e.plain, rejected):
		return false
	case slices.ContainsFunc(e.services, func(r serviceRoute) bool { return rejectedAt(r.hook) }):
		return false
	}
	return !slices.ContainsFunc(e.queues, func(g queueGroup) bool {
		return slices.ContainsFunc(g.members, rejected) && !slices.ContainsFunc(g.members, takes)
	})
}

// isShortMember reports whether d is a queue member whose auto-unsubscribe limit has no room for all parts of m.
func (d *destination) isShortMember(m *Message) bool {
	outputs, limit := m.transformed.outputsOf(d.hook), d.sub.limit.Load()
	if outputs == nil || limit <= 0 || d.sub.queue == "" {
		return false
	}
	return int64(outputs.len()) > limit-d.sub.delivered.Load()
}

// sendToShortMember gives a member the first parts of a message for which no member of its group has room.
func (eg *egress) sendToShortMember(g *queueGroup, m *Message) bool {
	for i := range g.members {
		d := &g.members[i]
		if !d.isShortMember(m) || eg.readerCheck.check(d, m) != deliverable {
			continue
		}
		taken := eg.sendOutputs(d, m)
		if taken {
			return true
		}
	}
	return false
}
