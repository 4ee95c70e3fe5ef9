package transforms

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// A publication passes the publish transforms that the message which has caused it has still before it. It does not
// pass the earlier ones, which would, for example, encrypt twice. A tenant's publication passes all of the operator's,
// from whatever hook it comes.

// laterTransforms runs those transforms for the publications of one account.
type laterTransforms struct {
	publisher *publisher
	account   string
	pipeline  *pipeline.Pipeline // nil if there are no transforms
	due       map[string][]pipeline.Stage
}

// laterTransforms returns those of the current pipeline. The caller must release them.
func (p *publisher) laterTransforms(account string) *laterTransforms {
	return &laterTransforms{
		publisher: p, account: account, pipeline: contract.Of(p.broker()).Transforms().AcquirePipeline(),
		due: make(map[string][]pipeline.Stage),
	}
}

func (l *laterTransforms) release() {
	if l.pipeline != nil {
		l.pipeline.Release()
	}
}

// stagesFor returns the stages that a publication has to pass, if they select it.
func (l *laterTransforms) stagesFor(m *transform.Publication) []pipeline.Stage {
	source := header.Get(m.Header, pipeline.PublishedByHeader)
	due, known := l.due[string(source)]
	if !known && l.pipeline != nil {
		due = l.stagesAfter(string(source))
		l.due[string(source)] = due
	}
	return due
}

func (l *laterTransforms) stagesAfter(name string) []pipeline.Stage {
	stages := l.pipeline.For(transform.OnPublish, l.account)
	if i := slices.IndexFunc(stages, func(s pipeline.Stage) bool { return s.Name == name }); i >= 0 {
		return stages[i+1:]
	}
	owner, isKnown := l.publisher.tenantOf(name)
	switch {
	case !isKnown: // it has been removed meanwhile, and any of them may have followed it
		return stages
	case owner == "": // its message has passed them all
		return nil
	}
	isOwn := func(s pipeline.Stage) bool { return strings.HasPrefix(s.Name, owner+"/") }
	return slices.DeleteFunc(slices.Clone(stages), isOwn)
}

// selects reports whether a publication has to pass a transform.
func (l *laterTransforms) selects(m transform.Publication) bool {
	return slices.ContainsFunc(l.stagesFor(&m), func(s pipeline.Stage) bool {
		return s.Name != "" && s.Concerns(l.account, auth.Standard, m.Subject) // one without a name only watches
	})
}

// apply returns what the transforms make of the messages. It may block.
func (l *laterTransforms) apply(messages []transform.Publication) (admitted []transform.Publication) {
	if !slices.ContainsFunc(messages, l.selects) {
		return messages
	}
	delegate := contract.Of(l.publisher.broker()).Transforms().Delegate(l.account).In(l.pipeline)
	for _, m := range messages {
		if !l.selects(m) {
			admitted = append(admitted, m)
			continue
		}
		due := l.stagesFor(&m)
		passed := func(s *pipeline.Stage) bool {
			return !slices.ContainsFunc(due, func(d pipeline.Stage) bool { return d.Name == s.Name })
		}
		input := transform.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload}
		outputs, err := delegate.Admit(context.Background(), input, passed)
		if err != nil {
			l.publisher.lose(l.account, 1, "a later transform has not admitted them", err)
		}
		for _, output := range outputs {
			m.Subject = output.Subject
			m.Header = pipeline.KeepMarks(input.Header, output.Header)
			m.Payload = output.Payload
			admitted = append(admitted, m)
		}
	}
	return admitted
}
