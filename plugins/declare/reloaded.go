package declare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxReported is how many notes, and how many failures, a reload lists.
const maxReported = 20

// reloaded settles the objects of the named accounts, and reports those that do not match.
func (s *service) reloaded(ctx context.Context) (notes, failures []string) {
	isUnsettled := func(a *account, u *unit) bool {
		return !a.isTenant && slices.ContainsFunc(u.objects, func(o object) bool { return o.state != matches })
	}
	r := &round{service: s, mode: reload}
	accounts := s.accountsWith(isUnsettled)
	r.run(ctx, accounts, isUnsettled)
	s.wake()
	for _, a := range accounts {
		for _, o := range s.objectsOf(a) {
			line := fmt.Sprintf("declared object %s/%s %s: %s", a.name, o.name(), o.state, o.detail)
			if o.state == held {
				line += ", so it is not applied. To apply it, run `trellis declare apply --discard`"
			}
			switch {
			case o.state == matches:
			case o.state == unchecked:
				notes = append(notes, fmt.Sprintf("declared object %s/%s has not been checked yet", a.name, o.name()))
			case o.isRefused() && s.isRolledOut(ctx, a.name, o.declaration):
				failures = append(failures, line)
			default:
				notes = append(notes, line)
			}
		}
	}
	return shortened(notes), shortened(failures)
}

func (s *service) objectsOf(a *account) (objects []object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range a.units {
		objects = append(objects, u.objects...)
	}
	return objects
}

// isRefused reports whether the object cannot get its declared form without a further change.
func (o *object) isRefused() bool {
	return o.state == blocked || o.state == failed && (isRefusal(o.err) || errors.Is(o.err, api.ErrClusterNoPeers))
}

// isRolledOut reports whether all servers that answer have these declarations, and the reload was not for something
// else. Otherwise a refusal must not stop the rollout, which may bring its remedy.
func (s *service) isRolledOut(ctx context.Context, account string, d *declaration) bool {
	own := s.plan.Load()
	p, _ := s.pollPeers(ctx, account, d) // an error leaves no server that differs
	differs := func(digest string) bool { return digest != own.digest }
	return !own.followsOtherEdit && !slices.ContainsFunc(p.plans, differs)
}

func shortened(lines []string) []string {
	slices.Sort(lines)
	if more := len(lines) - maxReported; more > 0 {
		return append(lines[:maxReported], fmt.Sprintf("%d more declared objects; see `trellis declare status`", more))
	}
	return lines
}
