package wasm

import (
	"errors"
	"maps"
	"regexp"
	"sync"

	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/internal/base/standin"
)

// figures are a module's custom counters for monitoring.
type figures struct {
	mu     sync.Mutex // guards counts
	counts map[string]uint64
	warned sync.Once // of a name beyond maxFigures
}

// maxFigures limits the number of a module's counters.
const maxFigures = 100

var figureName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z][a-z0-9_]{0,63}$`)
})

// The reasons why a new name is not counted.
var (
	errFigureName  = errors.New("invalid name")
	errFigureLimit = errors.New("too many names")
)

// add adds to a counter.
func (f *figures) add(name []byte, n uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.counts[string(name)]
	switch {
	case known:
	case !figureName().Match(name):
		return errFigureName
	case len(f.counts) >= maxFigures:
		return errFigureLimit
	}
	if f.counts == nil {
		f.counts = make(map[string]uint64)
	}
	f.counts[string(name)] += n
	return nil
}

func (f *figures) all() map[string]uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.counts)
}

// count adds to a counter. It returns 1, or 0 if the name is invalid or there are too many. A script throws at 0, so it
// gets 1 for too many names: traffic can cause those, and a missing series must not fail a message.
func count(i *instance, stack []uint64) {
	var err error
	name := i.memoryAt(stack[0], stack[1])
	isNew := standin.Admit(i.calling)
	if isNew && !i.hostState.shadow && scratch.From(i.calling) == nil {
		err = i.program.figures.add(name, stack[2])
	}
	isLeftOut := errors.Is(err, errFigureLimit)
	if isLeftOut {
		i.program.figures.warned.Do(func() {
			i.hostState.host.Log().Warn("The plugin counts too many names, so further ones are left out of the metrics",
				"limit", maxFigures, "first", i.hostState.redact(string(name)))
		})
	}
	stack[0] = 0
	if err == nil || isLeftOut && i.program.script != nil {
		stack[0] = 1
	}
}
