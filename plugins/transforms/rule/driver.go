package rule

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Driver is the transform driver "rule".
type Driver struct{}

var _ transform.Driver = Driver{}

// Describe implements transform.Driver.
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:    "rule",
		Summary: "routes, changes, drops or rejects messages by CEL expressions",
		Hooks: transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver |
			transform.OnIngest,
		Reads:      transform.Subject | transform.Header | transform.Payload | transform.Publisher,
		Writes:     transform.Subject | transform.Header | transform.Payload,
		Deployable: true,
		Options:    table,
	}
}

// Open implements transform.Driver. The expressions were compiled when the settings were read.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return rules(rulesOption.Get(settings)), nil
}

// SetsSubject reports whether a rule of the settings changes the subject.
func (Driver) SetsSubject(settings *option.Settings) bool {
	return rules(rulesOption.Get(settings)).Sources() != nil
}

// SetsPayload reports whether a rule of the settings changes the payload.
func (Driver) SetsPayload(settings *option.Settings) bool {
	return slices.ContainsFunc(rulesOption.Get(settings), func(r rule) bool { return r.payload != nil })
}

// RemovesHeaders reports whether a rule of the settings removes a header.
func (Driver) RemovesHeaders(settings *option.Settings) bool {
	return slices.ContainsFunc(rulesOption.Get(settings), func(r rule) bool { return len(r.removed) > 0 })
}

// rules is an open driver.
type rules []rule

// Transform implements transform.Transformer. A message on which an expression fails is left without a result, and
// the first such failure is returned.
func (rs rules) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	scope := expression.NewScope()
	defer scope.Release()
	var first error
	for i := range batch.Messages {
		if err := ctx.Err(); err != nil {
			return err
		}
		if answer.Yield() {
			break
		}
		m := &batch.Messages[i]
		scope.Bind(m, batch.Publisher)
		applicable := rs
		if string(m.Reply) == marker.Reply {
			applicable = rs.forMarker(scope, batch.Hook, m)
		}
		if err := applicable.apply(scope, m, answer); err != nil {
			answer.Skip()
			answer.Fail(answer.Answered()-1, reasonAt(batch.Hook, err))
			first = cmp.Or(first, err)
		}
	}
	return first
}

// reasonAt returns the reason of a failure. It quotes the message only on the hooks where it goes to the publisher.
func reasonAt(hook transform.Hooks, err error) string {
	if hook == transform.OnPublish || hook == transform.OnIngest {
		return err.Error()
	}
	summary, _ := redact.Summary(err)
	return summary
}

func (rs rules) apply(scope *expression.Scope, m *transform.Message, answer *transform.Answer) error {
	for i := range rs {
		applied, err := rs[i].apply(scope, m, answer)
		if err != nil {
			return redact.Checked(fmt.Errorf("rule %d: %w", i+1, err))
		}
		if applied {
			return nil
		}
	}
	answer.Keep()
	return nil
}

// Sources returns the patterns of the subjects that the rules may change.
func (rs rules) Sources() []string {
	if slices.ContainsFunc(rs, func(r rule) bool { return r.subject != nil }) {
		return []string{">"}
	}
	return nil
}

// Close implements transform.Transformer.
func (rules) Close(context.Context) error { return nil }
