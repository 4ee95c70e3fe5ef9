package delivery

import "github.com/trellismq/trellis/core/protocol"

// floodMessages is the number of messages to plain crowds in one batch from which a source builds its own
// destinations. With fewer, it would save little, since it has to lock each receiver's outbox once per batch anyway.
const floodMessages = 8

// crowdOutput is the state of one source's output for crowds.
type crowdOutput struct {
	messages int          // to plain crowds in this batch
	floods   bool         // that number has reached floodMessages since the caches were dropped
	spare    *crowdMember // nil until needed, and while it is in use
}

// crowdMember is the memory for the member that a message is offered to.
type crowdMember struct {
	destination destination
	prefix      []byte
	staged      staged // for a target that has no staging area
}

// offerCrowd offers m to all plain subscribers that standIn stands for, or to one member of a queue group.
func (dl *deliverer) offerCrowd(standIn *destination, m *Message) offerResult {
	o := &dl.output
	member := o.crowds.spare
	o.crowds.spare = nil // an offer may lead to a response, and that to another crowd
	if member == nil {
		member = new(crowdMember)
	}
	var result offerResult
	if standIn.sub.queue == "" {
		result = dl.offerAllMembers(standIn, member, m)
	} else {
		result = dl.offerOneMember(standIn, member, m)
	}
	o.crowds.spare = member
	return result
}

// offerOneMember tries the members from a random start.
func (dl *deliverer) offerOneMember(standIn *destination, member *crowdMember, m *Message) (result offerResult) {
	subs := standIn.crowd.members
	start := dl.random.below(len(subs))
	for i := 0; i < len(subs) && !result.accepted; i++ {
		sub := subs[(start+i)%len(subs)]
		member.destination = destination{sub: sub, staged: dl.output.stagedFor(sub.target), command: standIn.command}
		result = result.merge(dl.offerBuilt(member, m))
	}
	return result
}

// offerAllMembers creates no staging areas, which would be one for each pair of clients.
func (dl *deliverer) offerAllMembers(standIn *destination, member *crowdMember, m *Message) (result offerResult) {
	o := &dl.output
	o.from.link.Detach() // so many writes are too slow for the poller's goroutine
	passing := &member.staged
	passing.touched = true // so that it is never listed
	for _, sub := range standIn.crowd.members {
		passing.target = sub.target
		member.destination = destination{sub: sub, staged: o.stagedOr(passing), command: standIn.command}
		result = result.merge(dl.offerBuilt(member, m))
		o.passOn(passing)
	}
	passing.release()
	o.noteCrowdMessage()
	return result
}

// offerBuilt completes the member's destination, and offers m to it.
func (dl *deliverer) offerBuilt(member *crowdMember, m *Message) offerResult {
	d := &member.destination
	d.deferred = dl.backlogger.defersTo(d.sub)
	if d.sub.target.framer == nil {
		member.prefix = protocol.AppendPrefix(member.prefix[:0], m.Subject, d.sub.key)
		d.prefix = member.prefix
	}
	result := dl.offer(d, m)
	dl.output.endCount(d)
	return result
}

// stagedOr returns the staging area that the source has for the target of passing, or else passing. The order of
// messages requires the former.
func (o *output) stagedOr(passing *staged) *staged {
	if passing.target == o.from.own {
		return &o.own
	}
	if st := o.byTarget[passing.target]; st != nil {
		return st
	}
	return passing
}

// passOn moves the output of st to its target. If it is small, it waits there for the end of the batch.
func (o *output) passOn(st *staged) {
	size := st.size
	if size > 0 {
		o.recordSent(st.target, st.traffic)
		isDeferred := size <= maxDeferredSize && st.target.out.Defer(st.gather(), st.traffic, &o.deferred, true)
		if !isDeferred {
			o.writeRecorded(st)
		}
	}
	o.size = max(o.size-size, 0)
	st.reset()
}

// endCount adds the pending count of the latest destination to its subscription, so that d can be used again.
func (o *output) endCount(d *destination) {
	d.flushCount()
	if last := len(o.counted) - 1; last >= 0 && o.counted[last] == d {
		o.counted[last] = nil
		o.counted = o.counted[:last]
	}
}

// noteCrowdMessage counts a message to a plain crowd, and has the entries of a source that floods built again.
func (o *output) noteCrowdMessage() {
	o.crowds.messages++
	if o.crowds.messages == floodMessages {
		o.crowds.floods = true
		o.batch.invalidate()
	}
}
