package http

import (
	"context"
	"net/url"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/redact"
)

// Probe connects to the service of logins, or to that of decisions. It sends no request, since a service may count any
// request as a login, or fail on one without a body.
func (a *authenticator) Probe(ctx context.Context, authorizing bool) error {
	location := a.url
	if authorizing {
		location = a.authorizeURL
	}
	to, err := url.Parse(location)
	if err != nil {
		return redact.Error(err)
	}
	if err := a.transport.Probe(ctx, to); err != nil {
		return outage.Unreachable(redact.Error(err))
	}
	return nil
}
