package recovery

// State is how far a replica can be trusted. The zero value has all rights.
type State struct {
	Data    Data
	History History
	// Provisional is set from an automatic restart of the group until a majority of its servers votes again. Until then
	// the group could commit a write that only a minority has.
	Provisional bool
}

// Data is the condition of what a replica's machine has stored.
type Data uint8

// The conditions of data. All but Whole need a repair or a copy.
const (
	Whole      Data = iota // the log continues it
	Behind                 // it is right, but the log may not continue it
	Unreadable             // it cannot be loaded, and is not known to be wrong
	Diverged               // it may contradict the group's; a new member starts so

	// A copy has begun to overwrite the data.
	Partial           // what is there can be kept by the next attempt
	PartialUnreadable // it was Unreadable, and nothing has arrived yet
	PartialDiverged   // it was Diverged, and nothing has arrived yet
)

// History says whether a replica still has everything that it has acknowledged.
type History uint8

// The histories.
const (
	Continuous History = iota // it has
	MayBeOld                  // it was opened from a store, which may be a backup
	SetAside                  // it stands in for a replica in a damaged store, whose files were kept
	PutBack                   // it has taken the place of such a stand-in, and is likely to be a backup
)

// Event is something that changes a replica's state.
type Event uint8

// The events.
const (
	FellBehind   Event = iota // the leader's log no longer reaches the replica
	LoadFailed                // the machine cannot read its data
	StepFailed                // the machine or the store has refused a committed step
	RolledBack                // the replica has lost entries that it had confirmed
	HistoryLost               // it has no Raft state, or one that contradicts the leader's
	Superseded                // the group was restarted from another replica
	CopyBegan                 // the machine is about to overwrite its data
	CopyAdvanced              // the source has answered, so the machine has discarded what it must
	Repaired                  // the data was restored in place

	Adopted              // a finished copy, or the data chosen by a rescue, has become the replica's
	AdoptedProvisionally // the same after an automatic restart, or from a provisional source
	MajorityRejoined     // most of the group's servers vote

	Opened        // the replica was loaded from its store
	FoundSetAside // it has no state, and its predecessor was set aside
	FoundPutBack  // it has a state, although its predecessor was set aside
	Replaced      // it has stored a state in place of the one that was set aside
	Verified      // it leads, has caught up with a leader, or has become a new member
)

// dataAfter lists the changes of Data. What is not listed stays.
var dataAfter = map[Event]map[Data]Data{
	FellBehind: {Whole: Behind},
	LoadFailed: {Whole: Unreadable, Behind: Diverged, Partial: PartialDiverged},
	StepFailed: {Whole: Diverged, Behind: Diverged, Partial: PartialDiverged},
	RolledBack: {Whole: Behind, Unreadable: Diverged, PartialUnreadable: PartialDiverged},
	HistoryLost: {
		Whole: Diverged, Behind: Diverged, Unreadable: Diverged,
		Partial: PartialDiverged, PartialUnreadable: PartialDiverged,
	},
	CopyBegan:    {Whole: Partial, Behind: Partial, Unreadable: PartialUnreadable, Diverged: PartialDiverged},
	CopyAdvanced: {PartialUnreadable: Partial, PartialDiverged: Partial},
	Repaired:     {Behind: Whole, Unreadable: Whole, Diverged: Whole},
}

// historyAfter lists the changes of History. What is not listed stays.
var historyAfter = map[Event]map[History]History{
	Opened:        {Continuous: MayBeOld},
	FoundSetAside: {Continuous: SetAside, MayBeOld: SetAside},
	FoundPutBack:  {Continuous: PutBack, MayBeOld: PutBack, SetAside: PutBack},
	Replaced:      {SetAside: MayBeOld},
	Verified:      {MayBeOld: Continuous, PutBack: Continuous},
}

// After returns the state that follows an event.
func (s State) After(e Event) State {
	if data, changes := dataAfter[e][s.Data]; changes {
		s.Data = data
	}
	if history, changes := historyAfter[e][s.History]; changes {
		s.History = history
	}
	switch e {
	case Superseded:
		s.Data = PartialDiverged
	case Adopted, AdoptedProvisionally:
		s.Data = Whole
		s.Provisional = e == AdoptedProvisionally
	case MajorityRejoined:
		s.Provisional = false
	}
	return s
}

// Resumed returns the state of a running replica that has reopened its store after a failure, and has found the state
// stored there. The failure may have kept the latest events from being stored.
func (s State) Resumed(stored State) State {
	if stored.History != SetAside {
		stored.History = s.History
	}
	switch {
	case s.Data.MayDiffer():
		return stored.After(StepFailed)
	case s.Data != Whole:
		return stored.After(FellBehind)
	}
	return stored
}

// Rights are what a state allows.
type Rights struct {
	Vote     bool // without asking the other servers where their logs end
	Apply    bool // committed entries
	Lead     bool
	Write    bool // accept writes while it leads
	BeCopied bool
}

// May returns the rights of a replica in this state.
func (s State) May() Rights {
	whole := s.Data == Whole
	return Rights{
		Vote: s.History == Continuous, Apply: whole, Lead: whole, Write: whole && !s.Provisional, BeCopied: whole,
	}
}

// IsPartial reports whether a copy has begun to overwrite the data.
func (d Data) IsPartial() bool { return d == Partial || d == PartialUnreadable || d == PartialDiverged }

// IsUnreadable reports whether the only known fault of the data is that it could not be loaded.
func (d Data) IsUnreadable() bool { return d == Unreadable || d == PartialUnreadable }

// MayDiffer reports whether a copy cannot simply go on from the data.
func (d Data) MayDiffer() bool { return d == Diverged || d == PartialDiverged || d.IsUnreadable() }
