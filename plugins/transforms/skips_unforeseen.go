package transforms

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/transform"
)

// A script that shows no rename in its code is not refused for one. So its results are checked.

var errSkipsMask = errors.New("it would take the message past a later transform; give the script the option emit")

// watchForRenames sets laterMasks if p is such a script.
func (s *stage) watchForRenames(p *planned, plan *Plan, hook transform.Hooks) {
	r := &renamer{planned: p}
	if _, isScript := asScript(p.driver); !isScript || p.mayRename() && !r.isOnlySuspected() {
		return
	}
	s.laterMasks = sync.OnceValue(func() (masks []*planned) {
		r.index = plan.indexOf(p.Name)
		for i := range plan.stages {
			other := &plan.stages[i]
			isLater := i != r.index && r.relationAt(hook, other, i) != unrelated
			if isLater && plan.shareAccount(p, other) && other.isMask() {
				masks = append(masks, other)
			}
		}
		return masks
	})
}

// checkUnforeseenRename refuses a result that a later mask would miss. The input has no subject if the script reads
// none.
func (s *stage) checkUnforeseenRename(input *transform.Message, r *transform.Result) error {
	for n := range r.Messages {
		output := r.Message(n, *input).Subject
		if bytes.Equal(output, input.Subject) {
			continue
		}
		misses := func(mask *planned) bool {
			maySelect := mask.selects(input.Subject) ||
				len(input.Subject) == 0 && slices.ContainsFunc(s.config.Subjects, mask.selectsOutput)
			return maySelect && !mentions(mask.Transform, output)
		}
		if slices.ContainsFunc(s.laterMasks(), misses) {
			return fmt.Errorf("renamed to %.100q: %w", output, errSkipsMask)
		}
	}
	return nil
}
