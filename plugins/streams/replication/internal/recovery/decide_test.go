package recovery

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// fate is what has become of a voter's copy. Each entry of the log is one message.
type fate struct {
	presence Presence
	state    State
	renewed  bool   // it is a new member
	had      uint64 // the entries that it has confirmed
	has      uint64 // those that the running replica has
}

// recoverable is how far the copy could be read, now or after the return of its server or its files.
func (f fate) recoverable() uint64 {
	switch {
	case f.presence == Gone:
		return 0
	case f.presence != Online, f.state.History == SetAside:
		return f.had
	}
	return f.has
}

var (
	servers  = []string{"a", "b", "c"}
	founders = map[string]uint64{"a": 1, "b": 1, "c": 1}
)

func (f fate) describe(server string) Replica {
	r := f.state.Describe(server, f.has)
	r.Presence = f.presence
	r.Incarnation = 1
	if f.renewed {
		r.Incarnation = 2
	}
	r.CannotVote = f.renewed
	r.Extent = &Extent{f.has, f.has}
	if f.has > 0 {
		r.LastTerm, r.LastIndex, r.Voters, r.VoterIncarnations = 1, f.has, servers, founders
	}
	return r
}

// allFates lists each state with each length of the log. States that Decide cannot tell apart appear once.
func allFates() (fates []fate) {
	for had := uint64(1); had <= 3; had++ {
		for presence := Silent; presence <= Gone; presence++ {
			fates = append(fates, fate{presence: presence, had: had})
		}
		seen := map[[4]bool]bool{}
		for _, s := range allStates() {
			r := s.Describe("", had)
			key := [...]bool{r.CatchingUp, r.Partial, r.SetAside, r.PutBack}
			if seen[key] || (r.SetAside && !r.CatchingUp) { // a stand-in is never whole
				continue
			}
			seen[key] = true
			has := map[History]uint64{Continuous: had, PutBack: 1}[s.History]
			if !r.SetAside {
				fates = append(fates, fate{Online, s, false, had, has})
			}
			if r.CatchingUp {
				fates = append(fates, fate{Online, s, true, had, has})
			}
		}
		fates = append(fates, fate{Online, State{Data: Diverged}, true, had, 0}) // wiped
	}
	return fates
}

func TestNoSurveyGivesUpACommittedEntryThatACopyMayHold(t *testing.T) {
	t.Parallel()
	fates, outcomes := allFates(), map[Action]int{}
	n, stride := len(fates), testsize.ForRace(1, 31)
	for i := 0; i < n*n*n; i += stride {
		group := []fate{fates[i%n], fates[i/n%n], fates[i/n/n]}
		plan := Decide([]Replica{group[0].describe("a"), group[1].describe("b"), group[2].describe("c")}, Survey)
		outcomes[plan.Action]++
		if plan.Action == Wait && plan.Condition.On == "" {
			t.Fatalf("%+v waits for nothing", group)
		}
		if plan.Action != Restart {
			continue
		}
		confirmed := []uint64{group[0].had, group[1].had, group[2].had}
		slices.Sort(confirmed)
		committed, kept := confirmed[1], group[slices.Index(servers, plan.From)].has
		for _, f := range group {
			if kept < min(committed, f.recoverable()) {
				t.Fatalf("%+v restarts from %s", group, plan.From)
			}
		}
	}
	if len(outcomes) != 3 {
		t.Errorf("the outcomes are %v", outcomes)
	}
}

func TestASurvivorRestartsAloneOnlyWithEverythingThatWasCommitted(t *testing.T) {
	t.Parallel()
	for _, f := range allFates() {
		r, dropped := f.describe("a"), Replica{Server: "b", Presence: Removed}
		if Decide([]Replica{r, dropped}, PartnerDropped).Action == Restart {
			t.Errorf("%+v restarts as one of three voters", f)
		}
		r.Voters = servers[:2]
		intact := f.presence == Online && f.state == State{}
		if plan := Decide([]Replica{r, dropped}, PartnerDropped); (plan.Action == Restart) != intact {
			t.Errorf("%+v without its partner: %+v", f, plan)
		}
		if plan := Decide([]Replica{r}, LastHolder); (plan.Action == Restart) != (f.presence == Online && !r.SetAside) {
			t.Errorf("%+v as the last holder: %+v", f, plan)
		}
	}
}

func TestSurveyAndOperatorPreferTheLongerLogToTheWholeReplica(t *testing.T) {
	t.Parallel()
	replicas := []Replica{
		fate{has: 10}.describe("a"),
		fate{state: State{Data: Behind}, renewed: true, has: 20}.describe("b"),
		fate{state: State{Data: Diverged}, renewed: true}.describe("c"),
	}
	for i := range replicas {
		replicas[i].Extent = nil
	}
	for _, by := range []Trigger{Survey, Operator} {
		if plan := Decide(replicas, by); plan.Action != Restart || plan.From != "b" {
			t.Errorf("trigger %d: %+v", by, plan)
		}
	}
}
