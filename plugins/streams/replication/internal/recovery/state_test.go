package recovery

import "testing"

func allStates() (states []State) {
	for data := range PartialDiverged + 1 {
		for history := range PutBack + 1 {
			states = append(states, State{data, history, false}, State{data, history, true})
		}
	}
	return states
}

func gainsRight(before, after State) bool {
	a, b := before.May(), after.May()
	return (b.Vote && !a.Vote) || (b.Apply && !a.Apply) || (b.Lead && !a.Lead) || (b.Write && !a.Write) ||
		(b.BeCopied && !a.BeCopied)
}

func TestRestartGrantsNoRight(t *testing.T) {
	t.Parallel()
	for _, s := range allStates() {
		for _, empty := range []bool{false, true} {
			loaded := s.Stored(empty).Bits().State()
			for _, after := range []State{loaded.After(Opened), s.Resumed(loaded)} {
				forgetsStandIn := empty && s.History == SetAside && after.History != SetAside
				if gainsRight(s, after) || after.Data != s.Data || forgetsStandIn {
					t.Errorf("%+v returns as %+v", s, after)
				}
			}
		}
		if after := s.Resumed(State{Provisional: s.Provisional}); gainsRight(s, after) {
			t.Errorf("%+v resumes as %+v if its fault was not stored", s, after)
		}
	}
}

func TestOnlyARecoveryGrantsRights(t *testing.T) {
	t.Parallel()
	for e := range Verified + 1 {
		grants := false
		for _, s := range allStates() {
			grants = grants || gainsRight(s, s.After(e))
		}
		recovers := e == Repaired || e == Adopted || e == AdoptedProvisionally || e == MajorityRejoined || e == Verified
		if grants != recovers {
			t.Errorf("event %d grants rights: %t", e, grants)
		}
	}
}

func TestBitsOfEarlierReleasesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for bits, want := range map[Bits]Data{
		{}:                                 Whole,
		{Incomplete: true}:                 Behind,
		{Incomplete: true, Diverged: true}: Diverged,
		{Incomplete: true, Unloaded: true}: Unreadable,
		{Incomplete: true, Diverged: true, Unloaded: true}: Unreadable,
		{Partial: true}:                                                   Partial,
		{Incomplete: true, Partial: true}:                                 Partial,
		{Incomplete: true, Partial: true, Unloaded: true}:                 Partial,
		{Incomplete: true, Partial: true, Diverged: true}:                 PartialDiverged,
		{Incomplete: true, Partial: true, Diverged: true, Unloaded: true}: PartialUnreadable,
	} {
		if got := bits.State().Data; got != want {
			t.Errorf("%+v is read as %d, want %d", bits, got, want)
		}
	}
}
