//go:build simulation

package simulation

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// A run prints its history as it goes, so that it outlasts a panic. These prefixes mark the lines for the parent.
const (
	eventPrefix     = "* "
	meetingPrefix   = "MET "
	violationPrefix = "VIOLATION "
	passedLine      = "PASSED"
)

// violation is a kind of broken promise.
type violation string

const (
	lost            violation = "lost"
	changed         violation = "changed"
	duplicated      violation = "duplicated"
	reordered       violation = "reordered"
	sequenceReused  violation = "sequence reused"
	misdelivered    violation = "misdelivered"
	notLinearizable violation = "not linearizable"
	exited          violation = "exited"
	falseHealth     violation = "false health"
	limitPassed     violation = "limit passed"
	misplaced       violation = "misplaced"
	stuck           violation = "stuck"
	stalled         violation = "stalled"
)

// meeting is an operation and a fault that were in progress together.
type meeting struct{ operation, fault string }

// history prints what happens. It is safe for concurrent use.
type history struct {
	began time.Time

	mu                         sync.Mutex
	openOperations, openFaults []string
	met                        []meeting
}

func (h *history) printf(prefix, format string, args ...any) {
	text := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, args...)), "\n", "; ")
	fmt.Printf("%s%8.4f %s\n", prefix, time.Since(h.began).Seconds(), text)
}

// logf adds a line to the short history.
func (h *history) logf(format string, args ...any) { h.printf(eventPrefix, format, args...) }

// tracef adds a line to the full history only.
func (h *history) tracef(format string, args ...any) { h.printf("  ", format, args...) }

// violate ends the run: what follows a violation is mostly its consequence.
func (h *history) violate(kind violation, format string, args ...any) {
	h.printf(violationPrefix+string(kind)+": at ", format, args...)
	os.Exit(1)
}

// must ends the run after a failure of the simulation itself.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// activity notes that a client does something, until end is called.
func (h *history) activity(name string) (end func()) { return h.open(&h.openOperations, name) }

// operation is an activity that appears in the history.
func (w *world) operation(name, format string, args ...any) (end func()) {
	return w.logged(&w.openOperations, name, fmt.Sprintf(format, args...))
}

// fault notes that a fault is in effect, until end is called.
func (w *world) fault(name, format string, args ...any) (end func()) {
	if name != storeOutage {
		w.disturbed.Store(true)
	}
	return w.logged(&w.openFaults, name, fmt.Sprintf(format, args...))
}

func (h *history) logged(list *[]string, name, details string) (end func()) {
	h.logf("%s: %s", name, details)
	remove := h.open(list, name)
	return func() {
		remove()
		h.logf("end of %s: %s", name, details)
	}
}

func (h *history) open(list *[]string, name string) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*list = append(*list, name)
	for _, operation := range h.openOperations {
		for _, fault := range h.openFaults {
			if m := (meeting{operation, fault}); !slices.Contains(h.met, m) {
				h.met = append(h.met, m)
				fmt.Printf("%s%s\t%s\n", meetingPrefix, operation, fault)
			}
		}
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		i := slices.Index(*list, name)
		*list = slices.Delete(*list, i, i+1)
	}
}

func (h *history) inProgress(operation string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(h.openOperations, operation)
}
