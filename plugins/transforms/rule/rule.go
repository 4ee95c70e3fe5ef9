package rule

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// rule is a condition and its actions. Expressions that were not configured are nil.
type rule struct {
	when, subject, payload, reject *expression.Program

	headers []field
	removed []string
	drop    bool
	writes  transform.Parts
}

// field is a header that a rule sets.
type field struct {
	name  string
	value *expression.Program
}

func newRule(s *option.Settings) rule {
	r := rule{
		when: whenOption.Get(s), subject: subjectOption.Get(s), payload: payloadOption.Get(s),
		headers: headersOption.Get(s), removed: removeOption.Get(s),
		reject: rejectOption.Get(s), drop: dropOption.Get(s),
	}
	if r.subject != nil {
		r.writes |= transform.Subject
	}
	if r.payload != nil {
		r.writes |= transform.Payload
	}
	if len(r.headers)+len(r.removed) > 0 {
		r.writes |= transform.Header
	}
	return r
}

// apply answers the message that is bound to scope, and reports true, if the rule applies to it.
func (r *rule) apply(scope *expression.Scope, m *transform.Message, answer *transform.Answer) (bool, error) {
	if r.when != nil {
		holds, err := scope.Test(r.when)
		if err != nil {
			return false, fmt.Errorf("when: %w", err)
		}
		if !holds {
			return false, nil
		}
	}
	switch {
	case r.drop:
		answer.Drop()
	case r.reject != nil:
		reason, err := scope.Append(nil, r.reject)
		if err != nil {
			return false, fmt.Errorf("reject: %w", err)
		}
		answer.Reject(string(reason[:min(len(reason), maxReason)]))
	case r.writes == 0:
		answer.Keep()
	default:
		return true, r.change(scope, m, answer)
	}
	return true, nil
}

const (
	// maxReason limits the reason of a rejection, in bytes.
	maxReason = 1024
	// headroom is the scratch space for what an expression adds. Larger results allocate.
	headroom = 128
)

func (r *rule) change(scope *expression.Scope, m *transform.Message, answer *transform.Answer) (err error) {
	changed := *m
	if r.subject != nil {
		changed.Subject, err = scope.Append(answer.Scratch(headroom), r.subject)
		if err != nil {
			return fmt.Errorf("subject: %w", err)
		}
	}
	if r.payload != nil {
		changed.Payload, err = scope.Append(answer.Scratch(len(m.Payload)+headroom), r.payload)
		if err != nil {
			return fmt.Errorf("payload: %w", err)
		}
	}
	if r.writes&transform.Header != 0 {
		changed.Header, err = r.changeHeader(scope, m.Header, answer)
		if err != nil {
			return err
		}
	}
	answer.Alter(r.writes, &changed)
	return nil
}

// changeHeader returns the block without the fields that the rule removes or sets, and with those that it sets.
func (r *rule) changeHeader(scope *expression.Scope, block []byte, answer *transform.Answer) ([]byte, error) {
	dst := answer.Scratch(len(block) + headroom)
	w := header.New(dst)
	if status, ok := header.Status(block); ok {
		w = header.NewStatus(dst, string(status))
	}
	w.Copy(block, r.replaces)
	value := answer.Scratch(headroom)
	for _, f := range r.headers {
		var err error
		value, err = scope.Append(value[:0], f.value)
		if err != nil {
			return nil, fmt.Errorf("header %s: %w", f.name, err)
		}
		w.AddBytes(f.name, value)
	}
	changed := w.End()
	if string(changed) == header.VersionLine+"\r\n" {
		return nil, nil
	}
	return changed, nil
}

// replaces reports whether the rule removes or sets a header.
func (r *rule) replaces(name []byte) bool {
	name = bytes.TrimSpace(name)
	same := func(other string) bool { return len(name) == len(other) && bytes.EqualFold(name, []byte(other)) }
	return slices.ContainsFunc(r.removed, same) ||
		slices.ContainsFunc(r.headers, func(f field) bool { return same(f.name) })
}
