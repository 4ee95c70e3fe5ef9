package inquiry

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// audience is who requests are for.
const audience = "nats-authorization-request"

// requestVersion is that of the form of requests.
const requestVersion = 2

// claims tell the service what the connection showed. They hold until ctx ends.
func (s *Service) claims(ctx context.Context, server host.Server, a *auth.Attempt, user string) *jwt.AuthorizationRequestClaims {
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
	c.ClientInformation = client(a)
	c.ConnectOptions = jwt.ConnectOptions{
		JWT: a.JWT, Nkey: a.NKey, SignedNonce: a.Signature, Token: a.Token, Username: a.User, Password: a.Password,
		Name: a.Name, Lang: a.Lang, Version: a.Version, Protocol: a.Protocol,
	}
	if a.TLS != nil {
		c.TLS = secured(a.TLS)
	}
	c.AuthorizationRequest.Version = requestVersion
	return c
}

// client is what the server knows of the connection.
func client(a *auth.Attempt) jwt.ClientInformation {
	i := jwt.ClientInformation{ID: a.ID, Name: a.Name, Kind: "Client", Type: "nats"}
	var showing jwt.UserClaims // none
	if claims, err := jwt.DecodeUserClaims(a.JWT); err == nil {
		showing = *claims
		i.NameTag, i.Tags = claims.Name, claims.Tags
	}
	i.User = cmp.Or(a.NKey, a.User, showing.Subject)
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
		i.Type, i.MQTT, i.Name = "mqtt", a.Name, ""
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

// secured is what the TLS handshake established.
func secured(state *auth.TLSState) *jwt.ClientTLS {
	c := &jwt.ClientTLS{
		Version: strings.TrimPrefix(tls.VersionName(state.Version), "TLS "),
		Cipher:  tls.CipherSuiteName(state.Cipher),
	}
	if chain := state.PeerCertificates; len(chain) > 0 {
		c.VerifiedChains = []jwt.StringList{encoded(chain)}
	}
	return c
}

func encoded(chain []*x509.Certificate) jwt.StringList {
	var blocks jwt.StringList
	for _, certificate := range chain {
		blocks = append(blocks, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})))
	}
	return blocks
}

// sign encodes claims, signed by the server.
func sign(h host.Host, server string, c *jwt.AuthorizationRequestClaims) (string, error) {
	key, err := nkeys.FromPublicKey(server)
	if err != nil {
		return "", err
	}
	return c.EncodeWithSigner(key, func(_ string, data []byte) ([]byte, error) { return h.Sign(data) })
}
