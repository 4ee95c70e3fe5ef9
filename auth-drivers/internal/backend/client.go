package backend

import (
	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/sdk/auth"
)

// Certificate returns the names of the client's verified certificate, or nil.
func Certificate(attempt *auth.Attempt) *certnames.Names {
	if attempt.TLS == nil {
		return nil
	}
	return certnames.Of(attempt.TLS.PeerCertificates)
}
