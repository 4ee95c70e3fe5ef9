//go:build integration

package sessions

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestClientsThatStaySeeWhatNewOnesSee(t *testing.T) {
	seeds, steps, options := []uint64{1, 2}, 15, 6 // these options need no restart
	if os.Getenv("TRELLIS_SIMULATION_FIRST_SEED") != "" {
		seeds, steps, options = simkit.Seeds(1), 50, len(changes)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runSeed(t, seed, steps, options) })
	}
}

func TestSubscribersGetTheRetainedMessagesOfARestore(t *testing.T) {
	history := histories.GenerateForClients(histories.Options{Seed: 1, Clustered: true}, 0)
	history = append(history, histories.Step{Action: histories.Retain{}})
	for range 3 { // the ledger asks another server each time
		history = append(history, histories.Step{Action: histories.RestoreRetained{}})
	}
	vnet.Test(t, func(t *testing.T) { runHistory(t, setup{changed: make(map[*change]bool)}, history) })
}

func TestClientsStayThroughAChangeOfEachOption(t *testing.T) { runSeed(t, 1, 0, len(changes)) }

// runSeed runs a history with so many of the changes. For an odd seed, the servers have a JetStream domain.
func runSeed(t *testing.T, seed uint64, steps, options int) {
	history := histories.GenerateForClients(histories.Options{Seed: seed, Steps: steps, Clustered: true}, options)
	first := setup{hasDomain: seed%2 == 1, changed: make(map[*change]bool)}
	vnet.Test(t, func(t *testing.T) { runHistory(t, first, history) })
}

func runHistory(t *testing.T, first setup, history []histories.Step) {
	var told []string
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the history:\n%s", strings.Join(told, "\n"))
		}
	})
	events := *history[0].Action.(histories.CreateStream).Config
	old := startSite(t, 3, first, events)
	told = append(told, fmt.Sprint("retention: ", events.Retention))
	for _, step := range history[1:] {
		text, err := json.Marshal(step)
		old.must(err)
		told = append(told, fmt.Sprintf("%s %T %.150s", time.Now().Format(time.TimeOnly), step.Action, text))
		if a, isChange := step.Action.(histories.ChangeOption); isChange && a.Option >= 0 {
			told = append(told, fmt.Sprintf("\t%v", *changes[a.Option]))
		}
		old.take(step)
	}
	told = append(told, "the comparison with a new server")
	fresh := startSite(t, 1, old.setup, events)
	fresh.serial = old.serial
	if got, want := old.finalView(), fresh.finalView(); !maps.Equal(got, want) {
		t.Errorf("the clients that have stayed got %v, and new ones %v", got, want)
	}
}

// finalView publishes some messages, and returns how often each client has got each of them.
func (s *site) finalView() map[string]int {
	first := len(s.messages)
	s.take(histories.Step{Action: histories.PublishMQTT{Count: 3, QoS: 1}})
	time.Sleep(40 * time.Second) // for repeats
	s.awaitRest()
	view := map[string]int{"sessions of the absent device": s.sessionsOfAbsent()}
	for _, m := range s.messages[first:] {
		for name, c := range s.clients {
			if copies := c.count(m.name); copies > 0 && name != healthy && name != hung { // either may get a job
				view[name+" "+m.name] = copies
			}
		}
	}
	return view
}

// absent is a device that has left at the start, and has a session without an end of its own.
var absent = mqtt.Connect{ID: "absent", Resume: true}

// visitAsAbsent reports whether the device has had a session.
func (s *site) visitAsAbsent() (present bool) {
	s.await(func() error {
		conn, found, err := s.dial(0, 4, absent)
		if err == nil {
			present = found
			conn.Disconnect()
		}
		return err
	})
	return present
}

func (s *site) sessionsOfAbsent() int {
	if s.changed[sessionExpiry] {
		time.Sleep(5 * time.Minute)
		s.awaitRest()
	}
	if s.visitAsAbsent() {
		return 1
	}
	return 0
}
