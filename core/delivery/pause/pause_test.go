package pause_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/pause"
)

var start = time.Unix(1000, 0)

func TestPauseCoversItsSubjectsUntilItExpires(t *testing.T) {
	t.Parallel()
	var table pause.Table
	table.Apply(pause.Request{Subject: "orders.>"}, nil, start)
	path, other := pause.Path{Table: &table, Subject: "orders.new"}, pause.Path{Table: &table, Subject: "audit"}
	if left, _ := other.Delay(1, start); left > 0 {
		t.Errorf("another subject waits for %v", left)
	}
	if left, _ := path.Delay(1, start.Add(time.Second)); left != 2*time.Second {
		t.Errorf("the subject waits for %v", left)
	}
	if left, _ := path.Delay(1, start.Add(3*time.Second)); left > 0 || table.Any() {
		t.Errorf("an expired request is kept, and delays for %v", left)
	}
}

func TestWhomAPauseHolds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		backlog    uint64
		asker, via any
		own, want  bool
	}{
		"a stream holds importers":         {want: true},
		"a backlog holds its own clients":  {backlog: 1, own: true, want: true},
		"a backlog holds no importer":      {backlog: 1},
		"a hub holds what goes to it":      {asker: "hub", via: "hub", want: true},
		"a hub holds nothing for another":  {asker: "hub", via: "other"},
		"a route holds what goes to a hub": {via: "hub", want: true},
	} {
		var table pause.Table
		table.Apply(pause.Request{Subject: "a", Backlog: c.backlog}, c.asker, start)
		path := pause.Path{Table: &table, Subject: "a", Via: c.via, OwnClients: c.own}
		if got := path.Find() != nil; got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestClientsResumeSlowlyAndOnlyAfterAllPauses(t *testing.T) {
	t.Parallel()
	var table pause.Table
	path := pause.Path{Table: &table, Subject: "a", OwnClients: true}
	table.Apply(pause.Request{Subject: "a", Backlog: 1}, nil, start)
	table.Apply(pause.Request{Subject: "a"}, nil, start)
	_, replaced := path.Delay(1, start)
	table.Apply(pause.Request{Subject: "a", Resume: true}, nil, start)
	<-replaced
	if left, _ := path.Delay(1, start); left != 3*time.Second {
		t.Errorf("the pause of the backlog lasts for %v", left)
	}
	table.Apply(pause.Request{Subject: "a", Backlog: 1, Resume: true}, nil, start)
	for _, batch := range []struct {
		bytes int64
		want  time.Duration
	}{{256 << 10, 20 * time.Millisecond}, {512 << 10, 40 * time.Millisecond}, {1 << 40, 200 * time.Millisecond}} {
		if left, _ := path.Delay(batch.bytes, start); left != batch.want {
			t.Errorf("%d more bytes wait for %v, want %v", batch.bytes, left, batch.want)
		}
	}
}

func TestAskerRenewsOnePauseUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timers := timing.New(clock.System())
		defer timers.Close()
		var asker pause.Asker
		asker.Init(timers)
		var sent []bool
		asker.SetSender(func(_ string, r pause.Request) { sent = append(sent, r.Resume) })
		room := make(chan struct{})
		ask := func() { asker.PauseUntil("server", pause.Request{}, room) }
		asker.StartOnce("key", ask)
		asker.StartOnce("key", ask)
		time.Sleep(2500 * time.Millisecond)
		close(room)
		synctest.Wait()
		asker.StartOnce("key", ask)
		synctest.Wait()
		if want := []bool{false, false, false, true, false, true}; !slices.Equal(sent, want) {
			t.Errorf("sent %v, want %v", sent, want)
		}
	})
}

func TestRelayEndsWithTheStreamsPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timers := timing.New(clock.System())
		defer timers.Close()
		var table pause.Table
		began := time.Now()
		table.Apply(pause.Request{Subject: "a"}, nil, began)
		table.Apply(pause.Request{Subject: "a", Backlog: 1}, nil, began)
		time.AfterFunc(time.Second, func() { table.Apply(pause.Request{Subject: "a", Resume: true}, nil, time.Now()) })
		pause.Path{Table: &table, Subject: "a", OwnClients: true}.AwaitStreams(t.Context(), timers)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited for %v", waited)
		}
	})
}
