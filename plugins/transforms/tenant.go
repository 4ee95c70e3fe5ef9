package transforms

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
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
	switch public.Hook {
	case transform.OnPublish:
		s.later = plan.operators(p.tenant(), transform.OnPublish)
	case transform.OnIngest:
		s.earlier = plan.operators(p.tenant(), transform.OnPublish)
		s.later = plan.operators(p.tenant(), transform.OnIngest)
	}
	if p.description.Writes&transform.Subject == 0 {
		s.later = nil
	}
	if len(s.earlier)+len(s.later) > 0 && public.Reads&transform.Subject == 0 {
		s.hidesSubject = true
		public.Reads |= transform.Subject
	}
	s.meter(public)
}

// deploymentRequests never pass a deployed transform, so that none can prevent its own removal.
const deploymentRequests = "$SYS.REQ.PLUGIN."

// protocolPrefixes begin the subjects of requests, responses and records of the server's own protocols.
var protocolPrefixes = []string{"$", "_INBOX", "_R_.", "_GR_.", "_STAN."}

// skipsProtocol reports whether name is a protocol subject that no pattern selects by its first token.
func skipsProtocol(patterns []string, name []byte) bool {
	hasPrefix := func(prefix string) bool { return bytes.HasPrefix(name, []byte(prefix)) }
	if len(name) == 0 || name[0] != '$' && name[0] != '_' || !slices.ContainsFunc(protocolPrefixes, hasPrefix) {
		return false
	}
	return hasPrefix(deploymentRequests) || !slices.ContainsFunc(patterns, func(pattern string) bool {
		return !strings.HasPrefix(pattern, "*") && pattern != ">" && subject.Matches(pattern, name)
	})
}

// operators returns the operator's transforms that run at a hook in an account.
func (p *Plan) operators(account string, hook transform.Hooks) (found []*planned) {
	for i := range p.stages {
		s := &p.stages[i]
		if s.tenant() == "" && slices.Contains(s.On, hook.String()) && coversAccount(s.Transform, p.system, account) {
			found = append(found, s)
		}
	}
	return found
}

// selects reports whether the transform sees a subject on some type of connection.
func (p *planned) selects(name []byte) bool {
	return matchesAny(p.Subjects, name) && !matchesAny(p.Except, name) && string(name) != p.RejectsTo &&
		(p.deployed == nil || !skipsProtocol(p.Subjects, name))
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
// transform, and may be made before the other transforms of their hook have run.
func (p *Plan) checkRejects(account string, t *config.Transform) error {
	if t.RejectsTo == "" {
		return nil
	}
	const missed = "the copies on rejects_to would not pass the operator's transform %s"
	for _, other := range p.operators(account, transform.OnPublish) {
		if other.selects([]byte(t.RejectsTo)) {
			return fmt.Errorf(missed, other.Name)
		}
	}
	for _, name := range t.On {
		hook, _ := transform.HookNamed(name)
		for _, other := range p.operators(account, hook) {
			if slices.ContainsFunc(t.Subjects, (&stage{config: other.Transform}).overlaps) {
				return fmt.Errorf(missed, other.Name)
			}
		}
	}
	return nil
}

// withoutSubjects returns a copy of a batch for a driver that does not read subjects.
func withoutSubjects(batch *transform.Batch) *transform.Batch {
	blank := *batch
	blank.Messages = slices.Clone(batch.Messages)
	for i := range blank.Messages {
		blank.Messages[i].Subject = nil
	}
	return &blank
}

// checkBypass refuses a tenant's result that would undo an earlier transform of the operator, or evade a later one.
func (s *stage) checkBypass(input []byte, r *transform.Result) error {
	if len(s.earlier)+len(s.later) == 0 {
		return nil
	}
	for n := range r.Messages {
		output := r.Message(n, transform.Message{Subject: input}).Subject
		for _, p := range s.earlier {
			if p.selects(input) || p.selects(output) {
				return fmt.Errorf("%w: it would change a message after the operator's transform %s",
					errInvalidResult, p.Name)
			}
		}
		for _, p := range s.later {
			if !bytes.Equal(input, output) && p.selects(input) && !p.selects(output) {
				return fmt.Errorf("%w %.100q: the operator's transform %s would not see the message",
					errInvalidSubject, output, p.Name)
			}
		}
	}
	return nil
}
