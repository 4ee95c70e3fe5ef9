package inquiry

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"strings"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// audience is the aud claim of requests.
const audience = "nats-authorization-request"

// requestVersion is the version of the request format.
const requestVersion = 2

// claims returns the claims of a request. They expire at the deadline of ctx.
func (s *Service) claims(
	ctx context.Context, server host.Server, a *auth.Attempt, user string,
) *jwt.AuthorizationRequestClaims {
	c := jwt.NewAuthorizationRequestClaims(s.Key)
	c.Audience = audience
	if deadline, ok := ctx.Deadline(); ok {
		c.Expires = deadline.Unix()
	}
	c.Server = jwt.ServerID{
		Name: server.Name, Host: server.Host, ID: server.ID, Version: server.Version,
		Cluster: server.Cluster, Tags: server.Tags, XKey: server.XKey,
	}
	c.UserNkey = user
	c.ClientInformation = clientInfo(a)
	c.ConnectOptions = jwt.ConnectOptions{
		JWT: presentedJWT(a), Nkey: a.NKey, SignedNonce: a.Signature,
		Token: a.Token, Username: a.User, Password: a.Password,
		Name: a.Name, Lang: a.Lang, Version: a.Version, Protocol: a.Protocol,
	}
	if a.TLS != nil {
		c.TLS = clientTLS(a.TLS)
	}
	c.AuthorizationRequest.Version = requestVersion
	return c
}

// presentedJWT returns the client's JWT. MQTT has no field for one, so its clients send it as their password.
func presentedJWT(a *auth.Attempt) string {
	if a.JWT != "" || a.Type != auth.MQTT && a.Type != auth.MQTTWS {
		return a.JWT
	}
	if _, err := jwtread.User(a.Password, nil); err != nil {
		return ""
	}
	return a.Password
}

// clientInfo describes the connection.
func clientInfo(a *auth.Attempt) jwt.ClientInformation {
	i := jwt.ClientInformation{ID: a.ID, Name: a.Name, Kind: "Client", Type: "nats"}
	var presented jwt.UserClaims // stays zero if the client sent no valid JWT
	if claims, err := jwtread.User(a.JWT, nil); err == nil {
		presented = *claims
		i.NameTag, i.Tags = claims.Name, claims.Tags
	}
	i.User = cmp.Or(a.NKey, a.User, presented.Subject)
	if i.User == "" && a.Token != "" {
		i.User = option.Redacted
	}
	if a.Remote.IsValid() {
		i.Host = a.Remote.Addr().Unmap().String()
	}
	switch a.Type {
	case auth.Leafnode, auth.LeafnodeWS:
		i.Kind = "Leafnode"
	case auth.MQTT, auth.MQTTWS:
		i.Type = "mqtt"
		i.MQTT = a.Name
		i.Name = ""
	case auth.WebSocket:
		i.Type = "websocket"
	case auth.Module:
		i.Type = "module"
	}
	if a.Signature != "" {
		i.Nonce = string(a.Nonce)
	}
	return i
}

// clientTLS describes the connection's TLS state.
func clientTLS(state *auth.TLSState) *jwt.ClientTLS {
	c := &jwt.ClientTLS{
		Version: strings.TrimPrefix(tls.VersionName(state.Version), "TLS "),
		Cipher:  tls.CipherSuiteName(state.Cipher),
	}
	if chain := state.PeerCertificates; len(chain) > 0 {
		c.VerifiedChains = []jwt.StringList{encodeChain(chain)}
	}
	return c
}

func encodeChain(chain []*x509.Certificate) jwt.StringList {
	var blocks jwt.StringList
	for _, certificate := range chain {
		blocks = append(blocks, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})))
	}
	return blocks
}
