package jetstream

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/sdk/transform"
)

// This file tells a migration about transforms and other features, which it does not move.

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
		if runsUnasked(t) && (stored || slices.ContainsFunc(s.Config().Subjects, selects)) {
			all = append(all, describeTransform(t, s.Account))
		}
	}
	w := header.New(nil)
	w.Add(transfer.TransformsHeader, string(wire.MustMarshal(all)))
	r.responseHeader = w.End()
}

// reportFeatures adds transfer.FeaturesHeader to the response, if the request has it.
func (r *request) reportFeatures(s *stream) {
	if len(header.Get(r.header, transfer.FeaturesHeader)) == 0 {
		return
	}
	features := transfer.Features{Streaming: r.js.runsStreaming}
	for _, t := range r.js.transformsOf(s.Account) {
		if runsUnasked(t) {
			features.Transforms = append(features.Transforms, describeTransform(t, s.Account))
		}
	}
	w := header.Extend(nil, r.responseHeader)
	w.Add(transfer.FeaturesHeader, string(wire.MustMarshal(features)))
	r.responseHeader = w.End()
}

// runsUnasked reports whether a transform also runs if no consumer names it.
func runsUnasked(t *config.Transform) bool {
	return slices.ContainsFunc(t.On, func(hook string) bool { return hook != config.ConsumerHook })
}

func describeTransform(t *config.Transform, account string) transfer.Transform {
	onDeliver := slices.Contains(t.On, transform.OnDeliver.String())
	return transfer.Transform{Name: localName(t, account), OnDeliver: onDeliver}
}

// missingTransforms returns those of some names that no transform of an account has.
func (js *JetStream) missingTransforms(account string, names []string) []string {
	existing := js.transformsOf(account)
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(existing, func(t *config.Transform) bool { return localName(t, account) == name })
	})
}
