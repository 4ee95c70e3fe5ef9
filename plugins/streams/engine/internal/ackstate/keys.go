package ackstate

// Key stands for the key of a message, usually as its hash. The messages of one key are delivered one at a time.
type Key uint64

// NoKey is the key of a message that is not ordered.
const NoKey Key = 0

// keyTable chains the open entries of each key by sequence. Only the first of a chain may be delivered. The table is
// not part of the changes: a leader builds it from the messages.
type keyTable struct {
	chains   map[Key]keyChain
	links    []keyLink // by slot
	ready    list      // held entries that are first in their chain, in the order in which they became so
	unkeyed  slot      // the lowest entry that SetKey has not passed; 0 if it has passed all
	released []Key     // see TakeReleased
}

type keyChain struct{ first, last slot }

type keyLink struct {
	key        Key
	prev, next slot // in the chain
	ready      bool // the entry is in keyTable.ready
}

// TrackKeys starts a new key table. The owner must then call SetKey for each message that Unkeyed yields, and after
// that for each message that it delivers for the first time or holds back with HoldNew.
func (s *State) TrackKeys() {
	s.ForgetKeys()
	s.keys = &keyTable{chains: make(map[Key]keyChain), unkeyed: s.lowestOpen}
}

// ForgetKeys drops the key table. Replay and Reset do that too.
func (s *State) ForgetKeys() { s.keys = nil }

// TracksKeys reports whether there is a key table.
func (s *State) TracksKeys() bool { return s.keys != nil }

// Unkeyed yields the pending and held sequences that still need SetKey, in ascending order.
func (s *State) Unkeyed(yield func(seq uint64) bool) {
	if s.keys == nil {
		return
	}
	for at := s.keys.unkeyed; at != 0; at = s.nextOpen(at) {
		if !yield(s.at(at).Seq) {
			return
		}
	}
}

// NeedsKey reports whether Unkeyed starts with seq.
func (s *State) NeedsKey(seq uint64) bool {
	return s.keys != nil && s.keys.unkeyed != 0 && s.at(s.keys.unkeyed).Seq == seq
}

// SetKey adds a message to the end of its key's chain. It is the first that Unkeyed yields, or else the newest.
func (s *State) SetKey(key Key) {
	t, at := s.keys, s.last
	if t.unkeyed != 0 {
		at = t.unkeyed
		t.unkeyed = s.nextOpen(at)
	}
	for int(at) >= len(t.links) {
		t.links = append(t.links, keyLink{})
	}
	chain := t.chains[key]
	t.links[at] = keyLink{key: key, prev: chain.last}
	if chain.last == 0 {
		chain.first = at
		s.markReady(at)
	} else {
		t.links[chain.last].next = at
	}
	if key != NoKey {
		chain.last = at
		t.chains[key] = chain
	}
}

// KeyInUse reports whether a pending or held message has the key.
func (s *State) KeyInUse(key Key) bool { return s.keys.chains[key].first != 0 }

// Waits reports whether an earlier pending or held message has the same key as this one.
func (s *State) Waits(seq uint64) bool { return s.keys != nil && s.keys.link(s.find(seq)).prev != 0 }

// KeyOf returns the key of a pending or held message.
func (s *State) KeyOf(seq uint64) Key { return s.keys.link(s.find(seq)).key }

// NumReady returns the number of held messages that no longer wait for another.
func (s *State) NumReady() int {
	if s.keys == nil {
		return 0
	}
	return s.keys.ready.count
}

// Ready yields the sequences that NumReady counts, those first that have been ready for longest.
func (s *State) Ready(yield func(seq uint64) bool) {
	if s.keys == nil {
		return
	}
	for at := s.keys.ready.first; at != 0 && yield(s.at(at).Seq); {
		at = s.at(at).next
	}
}

// TakeReleased returns the keys of the messages that have stopped being pending or held since the last call. The
// result is valid until the next change.
func (s *State) TakeReleased() []Key {
	released := s.keys.released
	s.keys.released = released[:0]
	return released
}

// Blocked returns the number of keys that have a pending message and others behind it, and the lowest such message.
func (s *State) Blocked() (keys int, oldest uint64) {
	if s.keys == nil {
		return 0, 0
	}
	for _, chain := range s.keys.chains {
		first := s.at(chain.first)
		if chain.first == chain.last || !first.Pending() {
			continue
		}
		if keys == 0 || first.Seq < oldest {
			oldest = first.Seq
		}
		keys++
	}
	return keys, oldest
}

// link returns the link of an entry, which is zero unless SetKey has passed it.
func (t *keyTable) link(s slot) keyLink {
	if int(s) >= len(t.links) {
		return keyLink{}
	}
	return t.links[s]
}

// shrinkKeys releases the memory of held messages after the last entry has left the table.
func (m *machine) shrinkKeys() {
	m.peakHeld = 0
	if m.keys != nil && len(m.keys.links) > idleChunks*chunkSize {
		m.keys.links = nil
		m.keys.chains = make(map[Key]keyChain)
	}
}

// markReady handles an entry that has become the first of its chain.
func (m *machine) markReady(s slot) {
	if m.at(s).Phase == Held {
		m.keys.links[s].ready = true
		m.pushBack(&m.keys.ready, s)
	}
}

// unmarkReady handles an entry that leaves Held.
func (m *machine) unmarkReady(s slot) {
	if m.keys != nil && m.keys.link(s).ready {
		m.keys.links[s].ready = false
		m.unlink(&m.keys.ready, s)
	}
}

// releaseKey takes an entry that is no longer open out of its chain.
func (m *machine) releaseKey(s slot) {
	t := m.keys
	if t.unkeyed == s {
		t.unkeyed = m.nextOpen(s)
	}
	link := t.link(s)
	if link.key == NoKey {
		return
	}
	t.links[s] = keyLink{}
	t.released = append(t.released, link.key)
	if link.prev == 0 && link.next == 0 {
		delete(t.chains, link.key)
		return
	}
	chain := t.chains[link.key]
	if link.next == 0 {
		chain.last = link.prev
	} else {
		t.links[link.next].prev = link.prev
	}
	if link.prev == 0 {
		chain.first = link.next
		m.markReady(link.next)
	} else {
		t.links[link.prev].next = link.next
	}
	t.chains[link.key] = chain
}
