package httpapi

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// may reports whether the user's permissions allow an operation. It reports true if that is not known, so that the
// caller tries the operation, and fails with the reason.
func (c *client) may(action auth.Action, name string) bool {
	conn, open := c.host.Broker().Client(c.id)
	if !open {
		return true
	}
	allowed, err := conn.Authorize(action, name)
	return allowed || err != nil || conn.Reason() != ""
}

// mayCall reports whether the user's permissions allow an operation of the JetStream API. An operation that a request
// can do without is not simply tried, because the server logs each refusal as a violation.
func (c *client) mayCall(operation string) bool {
	domain := c.domain
	if own := c.host.Options().JetStream; own != nil && own.Domain == domain {
		domain = "" // the server maps its own domain away before it applies permissions
	}
	mayPublish := func(name []byte) bool { return c.may(auth.Publish, string(name)) }
	return c.may(auth.Publish, api.Subject(domain, operation)) ||
		slices.ContainsFunc(c.mappedSubjects(c.grant().Account, api.Subject(c.domain, operation)), mayPublish)
}

// mappedSubjects returns what the mappings of an account can make of a subject, as for default_js_domain. The server
// applies permissions to that.
func (c *client) mappedSubjects(accountName, name string) (mapped [][]byte) {
	state, _ := c.host.Broker().InspectAccount(accountName)
	cluster := ""
	if o := c.host.Options().Cluster; o != nil {
		cluster = o.Name
	}
	for _, m := range state.Mappings {
		if !subject.SubsetOf(name, m.Source()) {
			continue
		}
		for _, choice := range m.Choices(cluster) {
			if choice.Transform != nil {
				mapped = append(mapped, choice.Transform.Append(nil, []byte(name)))
			}
		}
	}
	return mapped
}

// mayReceiveResponses reports whether the user's permissions allow an inbox.
func (c *client) mayReceiveResponses() bool {
	return c.may(auth.Subscribe, c.newInboxPattern())
}
