package server

import (
	"encoding/base64"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/sdk/auth"
)

// The methods of enhanced authentication. The client names a key or a JWT, and then signs the server's nonce.
const (
	methodNKey = "NATS-NKEY"
	methodJWT  = "NATS-JWT"
)

// enhancedAuth is the state of MQTT 5 enhanced authentication.
type enhancedAuth struct {
	method     string
	request    *connectRequest // until the first exchange is over
	challenged bool            // a signature is due
	identity   string          // the key or the JWT
}

// beginAuth starts the exchange of a CONNECT with an authentication method.
func (c *codec) beginAuth(r *connectRequest) netio.Status {
	if r.AuthMethod != methodNKey && r.AuthMethod != methodJWT {
		return c.fail(packet.Errorf(packet.BadAuthMethod, "unknown authentication method %.100q", r.AuthMethod))
	}
	c.enhanced = &enhancedAuth{method: r.AuthMethod, request: r}
	return c.challenge(r.AuthData)
}

func (c *codec) challenge(identity []byte) netio.Status {
	if len(identity) == 0 {
		return c.fail(packet.Errorf(packet.NotAuthorized, "the authentication data names no key or JWT"))
	}
	e := c.enhanced
	e.challenged = true
	e.identity = string(identity)
	encoded := packet.Auth(packet.ContinueAuthentication, e.method, c.conn.NewNonce())
	if err := c.checkResponse(packet.TypeAuth, encoded); err != nil {
		return c.fail(err)
	}
	c.conn.Reply(encoded)
	return netio.More
}

// continueAuth handles AUTH.
func (c *codec) continueAuth(body []byte) netio.Status {
	p, err := packet.ReadReason(packet.TypeAuth, body)
	e := c.enhanced
	switch {
	case err != nil:
		return c.fail(err)
	case e == nil || p.AuthMethod != e.method:
		return c.fail(packet.Errorf(packet.ProtocolError, "AUTH must have the authentication method of CONNECT"))
	case p.Code == packet.Reauthenticate && !e.challenged:
		return c.challenge(p.AuthData)
	case p.Code != packet.ContinueAuthentication || !e.challenged:
		return c.fail(packet.Errorf(packet.ProtocolError, "unexpected AUTH with reason code %#x", byte(p.Code)))
	}
	credentials := auth.Attempt{Signature: base64.RawURLEncoding.EncodeToString(p.AuthData)}
	if e.method == methodJWT {
		credentials.JWT = e.identity
	} else {
		credentials.NKey = e.identity
	}
	request := e.request
	*e = enhancedAuth{method: e.method}
	return c.offload(func() {
		if request != nil {
			c.login(request, credentials)
		} else if c.conn.Reauthenticate(credentials) {
			c.send(packet.Auth(packet.Success, e.method, nil), "AUTH rc=0")
		}
	})
}
