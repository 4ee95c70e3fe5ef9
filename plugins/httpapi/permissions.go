package httpapi

import (
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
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
	permissions, err := c.permissions.compile(c.grant().Permissions)
	return err == nil && permissions.CanPublish([]byte(api.Subject(domain, operation)))
}

// mayReceiveResponses reports whether the user's permissions allow an inbox.
func (c *client) mayReceiveResponses() bool {
	permissions, err := c.permissions.compile(c.grant().Permissions)
	return err == nil && permissions.CanSubscribe(c.newInboxPattern(), "")
}
