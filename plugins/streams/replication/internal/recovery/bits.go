package recovery

// Bits is a state as servers store and exchange it. Releases before format 5 ignore Provisional.
type Bits struct {
	Incomplete, Partial, Diverged, Unloaded bool
	SetAside, PutBack                       bool
	Provisional                             bool
}

// Bits encodes the state. MayBeOld has no bit, since it holds after every start.
func (s State) Bits() Bits {
	return Bits{
		Incomplete: s.Data != Whole, Partial: s.Data.IsPartial(), Diverged: s.Data.MayDiffer(),
		Unloaded: s.Data.IsUnreadable(), SetAside: s.History == SetAside, PutBack: s.History == PutBack,
		Provisional: s.Provisional,
	}
}

// State decodes any combination of bits.
func (b Bits) State() State {
	s := State{Data: b.data(), Provisional: b.Provisional}
	if b.SetAside {
		s.History = SetAside
	} else if b.PutBack {
		s.History = PutBack
	}
	return s
}

func (b Bits) data() Data {
	switch {
	case b.Partial && !b.Diverged:
		return Partial
	case b.Partial && b.Unloaded:
		return PartialUnreadable
	case b.Partial:
		return PartialDiverged
	case !b.Incomplete:
		return Whole
	case b.Unloaded:
		return Unreadable
	case b.Diverged:
		return Diverged
	}
	return Behind
}

// Stored returns what a replica writes to its store, or passes on with a copy. Of the history that is only that an
// empty replica stands in for one that is set aside: the catalogue of logs says so too, but forgets it when rebuilt.
func (s State) Stored(empty bool) State {
	if s.History != SetAside || !empty {
		s.History = Continuous
	}
	return s
}
