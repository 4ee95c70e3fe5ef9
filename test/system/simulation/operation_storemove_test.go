//go:build simulation

package simulation

import (
	"fmt"
	"strings"
)

var _ = register(&operations, action{name: "store move", share: 0.5, applies: hasFastDisks, run: emptyStore})

// emptyStore repeats `trellis store move` on any server until it is complete. No stream's configuration may change,
// which stream.settled checks.
func emptyStore(w *world, d dice) {
	from, to := mainStore, otherStore
	if d.chance(0.5) {
		from, to = to, from
	}
	w.storesMoved.Store(true)
	defer w.operation("store move", "%s to %s", from, to)()
	w.await("the move of store "+from, func() error {
		_, err := w.command(pick(d, w.servers...), "store", "move", "--from", from, "--to", to, "--wait", "5s")
		if err == nil || onlyDefaultHolds(err.Error()) {
			return nil
		}
		return fmt.Errorf("store move: %w", err)
	})
}

// onlyDefaultHolds reports whether the command's output names the role as the only holder of the store.
func onlyDefaultHolds(output string) bool {
	_, holders, held := strings.Cut(output, "It is still held by:\n")
	return held && strings.Count(holders, "`default`") == strings.Count(holders, "\n")
}
