package backend

import (
	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/sdk/auth"
)

// ClientID returns the client ID of an MQTT client, and "" for any other.
func ClientID(attempt *auth.Attempt) string {
	if attempt.Type != auth.MQTT && attempt.Type != auth.MQTTWS {
		return ""
	}
	return attempt.Name
}

// Certificate returns the names of the client's verified certificate, or nil.
func Certificate(attempt *auth.Attempt) *certnames.Names {
	if attempt.TLS == nil {
		return nil
	}
	return certnames.Of(attempt.TLS.PeerCertificates)
}
