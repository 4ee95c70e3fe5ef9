package delivery

// SetMinCrowd lets a few subscriptions form a crowd. It must precede the first message.
func (d *Dispatcher) SetMinCrowd(members int) { d.sweeper.crowds.least = members }

// StagingAreas returns the number of other targets for which the source keeps memory.
func (s *Source) StagingAreas() int { return len(s.deliverer.output.byTarget) }

// MaxSharedCrowdBytes is the limit for CrowdBytes, apart from the caches.
const MaxSharedCrowdBytes = maxSharedCrowdBytes

// CrowdBytes returns the memory of the crowds that the server and a source refer to, and how much the source's cache
// has reserved.
func (s *Source) CrowdBytes() (held, reserved int) {
	crowds := make(map[*crowd]bool)
	for _, c := range s.from.dispatcher.sweeper.crowds.byFirst.Range {
		crowds[c.(*crowd)] = true
	}
	for _, e := range s.matcher.cache.entries {
		for _, g := range e.queues {
			for _, d := range g.members {
				crowds[d.crowd] = true
			}
		}
	}
	delete(crowds, nil)
	for c := range crowds {
		held += len(c.matched) * crowdMemberSize
	}
	return held, s.matcher.cache.size
}
