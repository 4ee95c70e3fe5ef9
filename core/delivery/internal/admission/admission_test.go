package admission

import (
	"iter"
	"slices"
	"strings"
	"testing"
)

// The columns of the table, and their values in the order of the constants.
var columns = [][]string{
	{"other", "client", "leaf", "service"},
	{"none", "short", "long", "leaf"},
	{"plain", "request", "part", "part-request"},
	{"room", "full"},
	{"leader", "absent"},
	{"empty", "waiting", "confirming", "replay", "long"},
	{"new", "checked"},
	{"patient", "timed-out"},
}

// Each combination of facts must match exactly one row, so their order means nothing. A dot matches any value.
var table = []struct {
	facts  string
	action Action
}{
	// sender hold            message              room leader queue              check   timeout
	{"other   .               request,part-request .    .      .                  .       .", Send},
	{"other   .               plain,part           .    leader .                  .       .", Send},
	{"other   .               plain,part           .    absent .                  .       .", Drop},

	{"leaf    short,long,leaf .                    .    .      .                  .       .", AwaitRelease},
	{"leaf    none            request,part-request .    .      .                  .       .", Send},
	{"leaf    none            plain,part           .    leader .                  .       .", Send},
	{"leaf    none            plain,part           .    absent .                  .       .", Drop},

	{"service short,long,leaf .                    room .      .                  .       .", Defer},
	{"service short,long,leaf request,part-request full .      .                  .       .", Refuse},
	{"service short,long,leaf plain,part           full leader .                  .       .", Send},
	{"service short,long,leaf plain,part           full absent .                  .       .", Drop},
	{"service none            request,part-request .    .      .                  .       .", Send},
	{"service none            plain,part           .    leader .                  .       .", Send},
	{"service none            plain,part           .    absent .                  .       .", Drop},

	{"client  short           plain                room .      .                  .       .", AwaitShortHold},
	{"client  long            plain                room .      .                  .       .", Enqueue},
	{"client  short,long      plain                full .      .                  .       .", AwaitRelease},
	{"client  short,long      request,part-request .    .      .                  .       .", AwaitRelease},
	{"client  short,long      part                 .    .      .                  .       .", AwaitRelease},
	{"client  leaf            .                    .    .      .                  .       .", AwaitRelease},

	{"client  none            .                    .    leader empty              .       .", Send},
	{"client  none            request,part-request .    absent empty              .       .", Send},
	{"client  none            plain,part           .    absent empty              new     .", Check},
	{"client  none            .                    .    .      waiting,confirming new     .", Check},

	{"client  none            plain,part           room absent empty              checked .", Enqueue},
	{"client  none            plain,part           room .      waiting,confirming checked .", Enqueue},
	{"client  none            plain                full .      confirming         checked .", AwaitQueue},
	{"client  none            plain                full absent empty              checked patient", AwaitLeader},
	{"client  none            plain                full .      waiting            checked patient", AwaitLeader},
	{"client  none            plain                full absent empty              checked timed-out", Drop},
	{"client  none            plain                full .      waiting            checked timed-out", DropBehindQueue},

	{"client  none            request,part-request .    .      confirming         checked .", AwaitQueue},
	{"client  none            request              .    .      waiting            checked .", SkipStream},
	{"client  none            part-request         .    .      waiting            checked .", Send},
	{"client  none            part                 full .      confirming         checked .", AwaitQueue},
	{"client  none            part                 full .      waiting            checked .", Drop},
	{"client  none            part                 full absent empty              checked .", Drop},

	{"client  none            .                    .    .      replay,long        new     .", Check},
	{"client  none            plain,part           room .      replay,long        checked .", Enqueue},
	{"client  none            plain,part           full .      replay,long        checked .", AwaitQueue},
	{"client  none            request,part-request .    .      replay             checked .", AwaitQueue},
	{"client  none            request,part-request .    .      long               checked .", Decline},
}

// combinations yields all facts, each with its value for each column.
func combinations() iter.Seq2[Facts, []string] {
	return func(yield func(Facts, []string) bool) {
		for n := 0; ; n++ {
			var v []int
			var names []string
			rest := n
			for _, values := range columns {
				v = append(v, rest%len(values))
				names = append(names, values[rest%len(values)])
				rest /= len(values)
			}
			f := Facts{
				Sender: Sender(v[0]), Hold: Hold(v[1]), Request: v[2]%2 == 1, Split: v[2] >= 2, NoRoom: v[3] == 1,
				Leaderless: v[4] == 1, Queue: Queue(v[5]), Checked: v[6] == 1, TimedOut: v[7] == 1,
			}
			if rest > 0 || !yield(f, names) {
				return
			}
		}
	}
}

func matches(row string, values []string) bool {
	return slices.EqualFunc(strings.Fields(row), values, func(cell, value string) bool {
		return cell == "." || slices.Contains(strings.Split(cell, ","), value)
	})
}

func TestEveryCombinationOfFactsHasItsAction(t *testing.T) {
	t.Parallel()
	for f, values := range combinations() {
		var listed []Action
		for _, row := range table {
			if matches(row.facts, values) {
				listed = append(listed, row.action)
			}
		}
		if got := Decide(f); len(listed) != 1 || listed[0] != got {
			t.Errorf("%s: action %d, and the table has %v", values, got, listed)
		}
	}
}

// Package delivery asks for no decision on such a message.
func TestAMessageWithALeaderAndNeitherHoldNorQueueIsSent(t *testing.T) {
	t.Parallel()
	for f, values := range combinations() {
		usual := !f.Leaderless && f.Hold == NoHold && f.Queue == Empty
		if usual && Decide(f) != Send {
			t.Errorf("%s: action %d", values, Decide(f))
		}
	}
}

// Package delivery records a failure in the facts and asks again, which must not loop.
func TestAnAttemptThatHasFailedIsNotRepeated(t *testing.T) {
	t.Parallel()
	for f, values := range combinations() {
		failed := map[Action]bool{Enqueue: f.NoRoom, Defer: f.NoRoom, Check: f.Checked, AwaitLeader: f.TimedOut}
		if failed[Decide(f)] {
			t.Errorf("%s: action %d", values, Decide(f))
		}
	}
}

func TestAStoppedStreamGetsWhatItCanRefuseOrKeepInOrder(t *testing.T) {
	t.Parallel()
	for f, values := range combinations() {
		if f.Leaderless {
			continue
		}
		want := Decide(f) // a hold comes first, and other senders have no queue
		isClient := f.Sender == Client && f.Hold == NoHold
		switch {
		case isClient && !f.Request && !f.NoRoom:
			want = Enqueue
		case isClient && (f.Request || f.Split):
			want = Send
		}
		f.Stopped = true
		if got := Decide(f); got != want {
			t.Errorf("%s: action %d, want %d", values, got, want)
		}
	}
}
