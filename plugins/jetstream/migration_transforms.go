package jetstream

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/streams/migrate/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/transform"
)

// This file tells a migration about transforms, which it does not move.

// transformLister is the part of the server's transforms that only a migration and a shutdown need.
type transformLister interface {
	Covering(account string) []*config.Transform
}

// transformsOf returns the configured and deployed transforms that cover an account.
func (js *JetStream) transformsOf(account string) []*config.Transform {
	lister, ok := js.env.Transforms.(transformLister)
	if !ok {
		return nil
	}
	return lister.Covering(account)
}

// localName returns the name by which an account knows a transform. That of a tenant's own begins with the account's.
func localName(t *config.Transform, account string) string {
	return strings.TrimPrefix(t.Name, account+"/")
}

// reportTransforms adds transfer.TransformsHeader to the response, if the request has it.
func (r *request) reportTransforms(s *stream) {
	if len(header.Get(r.header, transfer.TransformsHeader)) == 0 {
		return
	}
	var all []transfer.Transform
	for _, t := range r.js.transformsOf(s.Account) {
		selects := func(pattern string) bool {
			return slices.ContainsFunc(t.Subjects, func(own string) bool { return subject.Intersects(own, pattern) })
		}
		stored := len(s.engine.LastMatching(t.Subjects, 1, s.engine.State().Last, 1)) > 0
		hasHook := slices.ContainsFunc(t.On, func(hook string) bool { return hook != config.ConsumerHook })
		if hasHook && (stored || slices.ContainsFunc(s.Config().Subjects, selects)) {
			onDeliver := slices.Contains(t.On, transform.OnDeliver.String())
			all = append(all, transfer.Transform{Name: localName(t, s.Account), OnDeliver: onDeliver})
		}
	}
	w := header.New(nil)
	w.Add(transfer.TransformsHeader, string(wire.MustMarshal(all)))
	r.responseHeader = w.End()
}

// missingTransforms returns those of some names that no transform of an account has.
func (js *JetStream) missingTransforms(account string, names []string) []string {
	existing := js.transformsOf(account)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(existing, func(t *config.Transform) bool { return localName(t, account) == name })
	})
}
