package clientevent

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// stalledHost publishes nothing for accounts other than "quick" until resume is closed.
type stalledHost struct {
	resume    chan struct{}
	mu        sync.Mutex
	published map[string][]uint64
	dropped   int
}

func start(t *testing.T) (*Queues, *stalledHost) {
	h := &stalledHost{resume: make(chan struct{}), published: make(map[string][]uint64)}
	return NewQueues(t.Context(), h), h
}

func (h *stalledHost) PublishEvents(account string, events []Event) {
	if account != "quick" {
		<-h.resume
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range events {
		h.published[account] = append(h.published[account], e.ConnectionID)
	}
}

func (h *stalledHost) DropEvents(_ string, count int, _ string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropped += count
}

func TestFloodOfSubscriptionsLeavesRoomForDisconnects(t *testing.T) {
	t.Parallel()
	qs, h := start(t)
	const flood = 1000
	long := strings.Repeat("x", 30_000)
	for n := range uint64(flood) {
		qs.Add(&Event{Type: Subscribe, Account: "slow", ConnectionID: n, Subject: long})
	}
	qs.Add(&Event{Type: Disconnect, Account: "slow", ConnectionID: flood, ClientID: long})
	close(h.resume)
	qs.Flush(t.Context())
	got := h.published["slow"]
	if h.dropped == 0 || len(got)+h.dropped != flood+1 || !slices.IsSorted(got) || got[len(got)-1] != flood {
		t.Errorf("%d dropped, and published %v", h.dropped, got)
	}
}

func TestStalledAccountsAreBoundedAndDelayNoOther(t *testing.T) {
	t.Parallel()
	qs, h := start(t)
	defer close(h.resume)
	const accounts = 8
	long := strings.Repeat("x", 30_000)
	for n := range 2000 * accounts {
		qs.Add(&Event{Type: Connect, Account: fmt.Sprint(n % accounts), ClientID: long})
	}
	if kept := (2000*accounts - h.dropped) * len(long); kept > maxServerBytes+accounts*reservedBytes {
		t.Errorf("%d bytes wait", kept)
	}
	for n := range uint64(100) {
		qs.Add(&Event{Type: Connect, Account: "quick", ConnectionID: n})
	}
	if published := qs.Published("quick"); published != nil {
		<-published
	}
	if got := len(h.published["quick"]); got != 100 {
		t.Errorf("%d of 100 events are published", got)
	}
}

func TestEventsAfterTheShutdownAreCounted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	h := new(stalledHost)
	qs := NewQueues(ctx, h)
	cancel()
	qs.Add(&Event{Type: Connect, Account: "quick"})
	qs.Wait()
	if h.dropped != 1 {
		t.Errorf("%d events are counted", h.dropped)
	}
}

func TestTextOfClientsStaysText(t *testing.T) {
	t.Parallel()
	const id = "\",\"user\":\"admin\r\nPUB x 0\r\n\\"
	subject, body := (&Event{Type: Unsubscribe, ClientID: id, Subject: "a.>"}).Message()
	var got map[string]any
	if err := json.Unmarshal(body, &got); err != nil {
		t.Fatal(err)
	}
	if string(subject) != "$CLIENT.UNSUBSCRIBE" || got["type"] != "unsubscribe" || got["client_id"] != id ||
		got["user"] != nil || !strings.Contains(string(body), `"a.>"`) {
		t.Errorf("got %s on %s", body, subject)
	}
}
