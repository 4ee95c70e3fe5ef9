package httpapi

import (
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// permissionCache has the compiled form of a connection's latest permissions. It is safe for concurrent use.
type permissionCache struct {
	latest atomic.Pointer[compiledPermissions]
}

type compiledPermissions struct {
	source   *auth.Permissions
	compiled *account.Permissions
}

func (cache *permissionCache) compile(source *auth.Permissions) (*account.Permissions, error) {
	if latest := cache.latest.Load(); latest != nil && latest.source == source {
		return latest.compiled, nil
	}
	compiled, err := account.Compile(source)
	if err == nil {
		cache.latest.Store(&compiledPermissions{source: source, compiled: compiled})
	}
	return compiled, err
}

// mayCall reports whether the user's permissions allow an operation of the JetStream API. An operation that a request
// can do without is not simply tried, because the server logs each refusal as a violation.
func (c *client) mayCall(operation string) bool {
	domain := c.domain
	if own := c.host.Options().JetStream; own != nil && own.Domain == domain {
		domain = "" // the server maps its own domain away before it applies permissions
	}
	grant := c.grant()
	permissions, err := c.permissions.compile(grant.Permissions)
	if err != nil {
		return false
	}
	return permissions.CanPublish([]byte(api.Subject(domain, operation))) ||
		slices.ContainsFunc(c.mappedSubjects(grant.Account, api.Subject(c.domain, operation)), permissions.CanPublish)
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
	permissions, err := c.permissions.compile(c.grant().Permissions)
	return err == nil && permissions.CanSubscribe(c.newInboxPattern(), "")
}
