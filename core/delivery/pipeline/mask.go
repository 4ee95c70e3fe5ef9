package pipeline

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// masker is a transformer that knows whether it may remove data from a message.
type masker interface {
	MayMask() bool
	// MissesRenamed reports whether no message that it selects may be renamed to a subject before it.
	MissesRenamed(name []byte) bool
}

// MayMask reports whether the stage may remove data from headers or payloads.
func (s *Stage) MayMask() bool {
	m, ok := s.Transformer.(masker)
	return ok && m.MayMask()
}

// HasMask reports whether a transform that may remove data runs at a hook point, on any subject. p may be nil.
func (p *Pipeline) HasMask(at HookPoint) bool {
	return p != nil && p.AnyStage(at.Hook, at.Account, func(s *Stage) bool {
		audience := s.audience(at.Account)
		coversKind := len(audience.Kinds) == 0 || slices.Contains(audience.Kinds, string(at.Connection))
		return audience.Covered && coversKind && s.MayMask()
	})
}

// Masks reports whether such a transform selects a subject. p may be nil.
func (p *Pipeline) Masks(at HookPoint, name []byte) bool {
	return p != nil && p.AnyStage(at.Hook, at.Account, func(s *Stage) bool {
		return s.MayMask() && s.Concerns(at.Account, at.Connection, name)
	})
}

// RefusalOfMapping returns a stage that rejects every message, if a mapping between two subjects would take it past a
// mask of the account. Otherwise it returns nil. The server refuses a configuration with such a mapping, but it cannot
// refuse an account's JWT, or what is deployed already.
func (p *Pipeline) RefusalOfMapping(account string, from, to []byte) (refusal *Stage) {
	isForDomain := header.HasPrefix(from, "$JS.") // the server makes those mappings itself
	if p == nil || isForDomain {
		return nil
	}
	const hooks = transform.OnPublish | transform.OnIngest | transform.OnExport | transform.OnDeliver
	p.AnyStage(hooks, account, func(s *Stage) bool {
		m, ok := s.Transformer.(masker)
		if ok && s.Selects(account, from) && m.MissesRenamed(to) {
			reason := fmt.Sprintf("a mapping would take the message past this transform; "+
				"its subjects or its except must have all new subjects, such as %.200q", to)
			refusal = &Stage{
				Name: s.Name, Hook: transform.OnPublish, Transformer: rejecter(reason), Reads: transform.Subject,
				Dependence: transform.OnSubject, Failure: transform.Rejected,
			}
		}
		return refusal != nil
	})
	return refusal
}

// rejecter rejects every message, with itself as the reason.
type rejecter string

func (r rejecter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		answer.Reject(string(r))
	}
	return nil
}

func (rejecter) Close(context.Context) error { return nil }
