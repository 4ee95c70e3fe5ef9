package delivery

// SetMinCrowd lets a few subscriptions form a crowd. It must precede the first message.
func (d *Dispatcher) SetMinCrowd(members int) { d.sweeper.crowds.least = members }

// StagingAreas returns the number of other targets for which the source keeps memory.
func (s *Source) StagingAreas() int { return len(s.deliverer.output.byTarget) }
