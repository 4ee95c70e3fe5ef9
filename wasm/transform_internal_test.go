package wasm

import (
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

// An answer with more than maxItems ends the instance, and a stateful guest would lose its state.
func TestStatefulGuestGetsNoMoreMessagesThanOneAnswerHasRoomFor(t *testing.T) {
	t.Parallel()
	for expansion, want := range map[int]int{0: 256, 256: 256, 300: 218, transform.MaxExpansion: 64} {
		p := &plugin{guest: new(guest)}
		p.manifest.Transform = &transform.Description{State: transform.Stateful, Expansion: expansion}
		stateful := &transformer{opened: &opened{plugin: p}}
		if got := stateful.portion(make([]transform.Message, 256)); got != want {
			t.Errorf("with an expansion of %d, a call gets %d messages, want %d", expansion, got, want)
		}
	}
}
