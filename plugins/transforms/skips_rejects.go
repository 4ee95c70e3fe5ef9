package transforms

import (
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/transform"
)

// The copy of a rejected message has the message as it reached the transform, and a reason that may quote it. No
// transform on publish or ingest selects the copy by its origin. Those on later hooks do, but leave the reason alone.

// findUnmaskedRejects returns a mask that the copies of the transform at an index would get past, unless its entry says
// what they have. With a name, one of the two transforms must have that name.
func (p *Plan) findUnmaskedRejects(index int, name string) (Skip, bool) {
	copier := &p.stages[index]
	if copier.RejectsTo == "" || copier.RejectsPayload != "" {
		return Skip{}, false
	}
	subjects := p.laterSubjects(index)
	for i := range p.stages {
		mask := &p.stages[i]
		if name != "" && name != copier.Name && name != mask.Name {
			continue
		}
		if p.missesRejects(index, i, subjects) {
			return describeUnmaskedRejects(copier, mask), true
		}
	}
	return Skip{}, false
}

// omitsRejectedPayload returns a test of whether a transform's copies have no payload in an account. A tenant cannot
// edit the operator's entry, so if that says nothing, a mask of the tenant decides it.
func (p *Plan) omitsRejectedPayload(copier *planned) func(account string) bool {
	if copier.RejectsPayload != "" || copier.tenant() != "" {
		return func(string) bool { return copier.RejectsPayload == config.NoPayload }
	}
	masked := sync.OnceValue(func() map[string]bool {
		index, tenants := p.indexOf(copier.Name), make(map[string]bool)
		subjects := p.laterSubjects(index)
		for i := range p.stages {
			if mask := &p.stages[i]; mask.tenant() != "" && p.missesRejects(index, i, subjects) {
				tenants[mask.tenant()] = true
			}
		}
		return tenants
	})
	return func(account string) bool { return masked()[account] }
}

// missesRejects reports whether the transform at maskIndex is a mask that the copies of another would get past.
// subjects are the laterSubjects of that one.
func (p *Plan) missesRejects(copierIndex, maskIndex int, subjects []string) bool {
	mask := &p.stages[maskIndex]
	if !p.shareAccount(&p.stages[copierIndex], mask) || !mask.isMask() {
		return false
	}
	return maskIndex == copierIndex ||
		p.runsAfterRejection(copierIndex, maskIndex) && slices.ContainsFunc(subjects, mask.selectsOutput)
}

// laterSubjects returns the patterns of the subjects that the messages of the transform at an index have, or may get.
func (p *Plan) laterSubjects(index int) []string {
	first := &p.stages[index]
	subjects := first.Subjects
	for i := index; i < len(p.stages); i++ {
		s := &p.stages[i]
		if p.shareAccount(first, s) && s.mayRename() && slices.ContainsFunc(subjects, s.selectsOutput) {
			subjects = distinct(slices.Concat(subjects, s.emits()))
		}
	}
	return subjects
}

// runsAfterRejection reports whether a message that one transform rejects may not have passed another, whose hook
// covers a receiver of the copy.
func (p *Plan) runsAfterRejection(copierIndex, maskIndex int) bool {
	copier, mask := &p.stages[copierIndex], &p.stages[maskIndex]
	return slices.ContainsFunc(copier.On, func(name string) bool {
		hook, inPipeline := transform.HookNamed(name)
		if !inPipeline { // a consumer's transform gets what deliver has let through
			return false
		}
		isLater := maskIndex > copierIndex
		if hook == transform.OnDeliver && mask.rank() != copier.rank() {
			isLater = mask.rank() < copier.rank()
		}
		if isLater && mask.hooks()&hook != 0 && shareKind(copier, mask) {
			return true
		}
		// The copy is a new message, which only publish does not see again.
		return mask.hooks()&^(hook|transform.OnPublish|transform.OnImport) != 0
	})
}

func describeUnmaskedRejects(copier, mask *planned) Skip {
	summary := fmt.Sprintf("transform %q copies rejected messages to %q ", copier.Name, copier.RejectsTo)
	if mask == copier {
		summary += "as they were before its own changes"
	} else {
		summary += fmt.Sprintf("before transform %q has changed them", mask.Name)
	}
	if copier.tenant() == "" && mask.tenant() != "" {
		summary += ", so the copies in that account have no payload"
	}
	choose := func(choice config.RejectsPayload) string {
		return copier.edit(snippet.Set("rejects_payload", string(choice)), "--rejects-payload "+string(choice))
	}
	return Skip{
		Renamer: copier.Name, Skipped: mask.Name, Summary: summary,
		Advice: fmt.Sprintf("For copies without the message, %s. If they may have the original, %s.",
			choose(config.NoPayload), choose(config.OriginalPayload)),
		Leaks: true, pos: copier.Written.PosOf("rejects_to"), copier: copier,
	}
}
