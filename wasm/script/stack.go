//go:build !slim

package script

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/internal/engine"
)

// maxCallers is how many callers an error lists after its own position.
const maxCallers = 3

// Explain implements wasm.Script. The text is one line, such as "TypeError: not a function at a.ts:3:9".
func (p program) Explain(report string) (text, place string) {
	end := strings.LastIndexByte(report, 0)
	message := strings.Join(strings.Fields(report[:max(end, 0)]), " ")
	positions := p.positions(report[end+1:])
	if len(positions) == 0 {
		return strings.TrimSpace(message + " in " + p.Entry()), p.Entry()
	}
	text = strings.TrimSpace(message + " at " + positions[0].String())
	for _, caller := range positions[1:min(len(positions), 1+maxCallers)] {
		text += ", from " + caller.String()
	}
	return text, fmt.Sprintf("%s:%d", positions[0].File, positions[0].Line)
}

// positions returns the source positions of a stack, innermost first. It leaves out npm packages unless the stack has
// nothing else.
func (p program) positions(stack string) []bundle.Position {
	var own, all []bundle.Position
	for frame := range strings.Lines(stack) {
		_, numbers, _ := strings.Cut(frame, engine.BundleName)
		var line, column int
		_, err := fmt.Sscanf(numbers, ":%d:%d", &line, &column)
		if err != nil {
			continue
		}
		position, found := p.Source(line, column)
		if !found {
			continue
		}
		all = append(all, position)
		if !strings.Contains(position.File, "node_modules/") {
			own = append(own, position)
		}
	}
	if len(own) > 0 {
		all = own
	}
	return slices.Compact(all)
}
