package transforms

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// confine applies the rules for deployed transforms to one of p's stages.
func (s *stage) confine(p *planned, plan *Plan, public *passage.Stage) {
	if p.deployed == nil {
		return
	}
	configured := public.Concerns
	public.Concerns = func(account string, connection auth.ConnectionType, name []byte) bool {
		return configured(account, connection, name) && !skipsProtocol(p.Subjects, name)
	}
	if p.tenant() == "" {
		return
	}
	if err := plan.checkRejects(p.tenant(), p.Transform); err != nil { // the operator's transform came later
		public.Rejected = nil
		s.host.log.Warn("Rejected messages are not copied", "error", err)
	}
	s.neighbours = plan.neighboursOf(p, public.Hook)
	s.meter(p.tenant(), public)
}

// deploymentRequests never pass a deployed transform, so that none can prevent its own removal.
const deploymentRequests = "$SYS.REQ.PLUGIN."

// skipsProtocol reports whether name is a protocol subject that no pattern selects by its first token.
func skipsProtocol(patterns []string, name []byte) bool {
	if !reserved.NoWildcard.Covers(name) {
		return false
	}
	return header.HasPrefix(name, deploymentRequests) || !slices.ContainsFunc(patterns, func(pattern string) bool {
		return !strings.HasPrefix(pattern, "*") && pattern != ">" && subject.Matches(pattern, name)
	})
}

// operatorStages returns the operator's transforms, which follow those of all tenants.
func (p *Plan) operatorStages() []planned {
	first := len(p.stages)
	for first > 0 && p.stages[first-1].tenant() == "" {
		first--
	}
	return p.stages[first:]
}

// operators returns the operator's transforms that run at one of the hooks in an account.
func (p *Plan) operators(account string, hooks transform.Hooks) (found []*planned) {
	wanted := func(name string) bool {
		hook, _ := transform.HookNamed(name)
		return hook&hooks != 0
	}
	stages := p.operatorStages()
	for i := range stages {
		s := &stages[i]
		if slices.ContainsFunc(s.On, wanted) && coversAccount(s.Transform, p.accounts, account) {
			found = append(found, s)
		}
	}
	return found
}

// selects reports whether the transform sees a subject on some type of connection.
func (p *planned) selects(name []byte) bool {
	return matchesAny(p.Subjects, name) && !matchesAny(p.Except, name) && string(name) != p.RejectsTo &&
		!p.skipsChunk(name) && (p.deployed == nil || !skipsProtocol(p.Subjects, name))
}

// CheckDeployment refuses a tenant's transform whose options would get around the operator's transforms.
func (t *Transforms) CheckDeployment(d Deployment) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil || d.Tenant == "" {
		return nil
	}
	return t.current.plan.checkRejects(d.Tenant, d.Config)
}

// checkRejects refuses a tenant's rejects_to if the copies would miss a transform of the operator. They pass no publish
// transform, and may be made before the other transforms of their hook have run. Later hooks on the way to
// receivers select them by their origin.
func (p *Plan) checkRejects(account string, t *config.Transform) error {
	if t.RejectsTo == "" {
		return nil
	}
	if reserved.NoDelegation.Covers([]byte(t.RejectsTo)) {
		return fmt.Errorf("rejects_to: %w", runner.ErrProtocolSubject)
	}
	const missed = "the copies on rejects_to would not pass the operator's transform %s"
	for _, other := range p.operators(account, transform.OnPublish) {
		if other.selects([]byte(t.RejectsTo)) {
			return fmt.Errorf(missed, other.Name)
		}
	}
	for _, name := range t.On {
		hook, _ := transform.HookNamed(name)
		if hook == transform.OnPublish {
			hook |= transform.OnIngest
		}
		for _, other := range p.operators(account, hook) {
			if slices.ContainsFunc(t.Subjects, (&stage{config: other.Transform}).overlaps) {
				return fmt.Errorf(missed, other.Name)
			}
		}
	}
	return nil
}
