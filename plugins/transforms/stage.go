package transforms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// stage is a transformer at its place: what it answers is held against its description
// and against what it may emit there.
type stage struct {
	*generation
	config *config.Transform
	ledger *ledger
}

var _ transform.Transformer = (*stage)(nil)

// defaultTimeout is how long a call may take of a driver that waits.
const defaultTimeout = 2 * time.Second

// placed is the generation at the places that p gives it, a stage for each hook.
func (g *generation) placed(p *planned, system string) []passage.Stage {
	timeout := p.Timeout
	if timeout == 0 && p.description.Capabilities&transform.Waits != 0 {
		timeout = defaultTimeout
	}
	var stages []passage.Stage
	for _, name := range p.On {
		hook, _ := transform.HookNamed(name)
		stages = append(stages, passage.Stage{
			Name: p.Name, Hook: hook, Transformer: &stage{g, p.Transform, g.seat.owner.ledgers.of(p.Name)},
			Reads: p.description.Reads, Dependence: p.description.Dependence,
			Concerns: concerns(p.Transform, system), Timeout: timeout, Failure: failures[p.OnError],
		})
	}
	return stages
}

var failures = map[config.OnError]transform.Verdict{
	config.PassOnError: transform.Unchanged, config.DropOnError: transform.Dropped, config.RejectOnError: transform.Rejected,
}

// concerns reports which messages a transform is shown.
func concerns(t *config.Transform, system string) func(string, auth.ConnectionType, []byte) bool {
	return func(account string, connection auth.ConnectionType, name []byte) bool {
		switch {
		case len(t.Accounts) > 0 && !slices.Contains(t.Accounts, account),
			len(t.Accounts) == 0 && account == system,
			len(t.Kinds) > 0 && !slices.Contains(t.Kinds, string(connection)):
			return false
		}
		return matchesAny(t.Subjects, name)
	}
}

func matchesAny(patterns []string, name []byte) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// Transform asks the transformer. Messages that make it fail are told from the others,
// which are answered.
func (s *stage) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	s.Hold()
	defer s.Release()
	n := len(batch.Messages)
	began := s.ledger.enter(n)
	err := s.ask(ctx, batch, answer)
	s.ledger.leave(began, n)
	if err == nil {
		return nil
	}
	s.ledger.failures.Add(1)
	return s.isolate(ctx, batch, answer, err)
}

// ask asks the transformer, and voids what it may not answer. A panic is an error.
func (s *stage) ask(ctx context.Context, batch *transform.Batch, answer *transform.Answer) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = tenure.Caught(r)
		}
	}()
	err = s.transformer.Transform(ctx, batch, answer)
	fault := s.description.Check(answer, len(batch.Messages))
	return cmp.Or(err, fault, s.checkEmitted(answer))
}

// Close is the owner's to do.
func (*stage) Close(context.Context) error { return nil }

// What a transformer may not emit.
var (
	errSubject  = errors.New("emitted on a subject that it may not emit on")
	errReserved = errors.New("emitted a subject that is reserved")
	errHeader   = errors.New("emitted a block of headers that is none")
)

// checkEmitted voids answers with messages that the transformer may not emit. The error
// is the first that was found.
func (s *stage) checkEmitted(answer *transform.Answer) error {
	var fault error
	var r transform.Result
	for i := range answer.Answered() {
		for j := range answer.Alternatives(i) {
			answer.Read(i, j, &r)
			if err := s.checkResult(&r); err != nil {
				answer.Void(i)
				fault = cmp.Or(fault, err)
				break
			}
		}
	}
	return fault
}

func (s *stage) checkResult(r *transform.Result) error {
	for n := range r.Messages {
		var m transform.Message
		changes := r.Alter(n, &m)
		if changes&transform.Subject != 0 {
			if err := s.checkSubject(m.Subject); err != nil {
				return err
			}
		}
		if changes&transform.Reply != 0 && len(m.Reply) > 0 && (reserved(m.Reply) || !subject.ValidPublish(m.Reply)) {
			return errReserved
		}
		if changes&transform.Header != 0 && len(m.Header) > 0 && !isHeader(m.Header) {
			return errHeader
		}
	}
	return nil
}

func (s *stage) checkSubject(name []byte) error {
	emits, list := s.config.Emit, "emit"
	if len(emits) == 0 {
		emits, list = s.config.Subjects, "subjects"
	}
	switch {
	case reserved(name):
		return errReserved
	case !subject.ValidPublish(name) || !matchesAny(emits, name):
		return fmt.Errorf("%w: %s is missing from its list %q", errSubject, name, list)
	}
	return nil
}

// reservedNames begin subjects that are the broker's own: of the system account, of
// JetStream, of its groups, and of answers on their way.
var reservedNames = []string{"$SYS.", "$JS.", "$NRG.", "$GR.", "_GR_.", "_R_."}

func reserved[S ~string | ~[]byte](name S) bool {
	return slices.ContainsFunc(reservedNames, func(prefix string) bool {
		return len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix
	})
}

// isHeader reports whether a block begins and ends as a block of headers does.
func isHeader(block []byte) bool {
	const begin, end = "NATS/1.0", "\r\n\r\n"
	return len(block) >= len(begin+end) && string(block[:len(begin)]) == begin && string(block[len(block)-len(end):]) == end
}
