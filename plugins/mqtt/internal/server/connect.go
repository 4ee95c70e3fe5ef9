package server

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/sdk/auth"
)

// connectRequest is a CONNECT that has passed its checks.
type connectRequest struct {
	*packet.Connect
	assignedID bool
	will       *state.Will
}

// connect handles CONNECT.
func (c *codec) connect(body []byte) netio.Status {
	p, err := packet.ReadConnect(body)
	c.version = p.Version
	c.maxPacket = p.MaxPacketSize
	c.takesReasons = p.Version == packet.V5 && !p.DeclinesProblemInfo
	c.hasCredentials = p.AuthMethod == "" && (p.User != "" || p.Password != "")
	if !c.phase.CompareAndSwap(awaitingConnect, connecting) {
		return netio.Closed
	}
	r := &connectRequest{Connect: p, assignedID: p.ClientID == ""}
	if err == nil {
		err = c.checkConnect(r)
	}
	if err != nil {
		return c.fail(err)
	}
	if c.traced() {
		c.conn.Tracef("<<- [CONNECT %s]", describeConnect(p))
	}
	if r.assignedID {
		p.ClientID = nuid.Next()
	}
	if p.AuthMethod != "" {
		return c.beginAuth(r)
	}
	return c.offload(func() { c.login(r, auth.Attempt{User: p.User, Password: p.Password, Token: p.Password}) })
}

// checkConnect applies the server's options to a CONNECT, and converts its will.
func (c *codec) checkConnect(r *connectRequest) *packet.Error {
	settings := &c.server.settings
	w := r.Will
	recordLimit := c.server.state.RecordLimit()
	switch {
	case w != nil && w.QoS == 2 && settings.RejectQoS2:
		return packet.Errorf(packet.QoSNotSupported, "server does not accept QoS2 for Will messages")
	case settings.StrictClientID && strings.ContainsAny(r.ClientID, " .*>"):
		return packet.Errorf(packet.InvalidClientID, "invalid character in client ID %.100q", r.ClientID)
	case state.JSONSize(r.ClientID) > recordLimit/8:
		return packet.Errorf(packet.InvalidClientID, "the client ID is too long for the connections to other servers")
	case state.JSONSize(r.User)+state.JSONSize(r.Password) > recordLimit/4:
		return packet.Errorf(packet.BadCredentials, "the credentials are too long for the connections to other servers")
	case w == nil:
		return nil
	case len(w.Topic) == 0:
		return packet.Errorf(packet.InvalidTopic, "empty Will topic not allowed")
	}
	subject, reply, err := c.convertTopics(nil, w)
	if err != nil {
		return err
	}
	if isInternal(subject) {
		c.conn.DenyPublish(subject)
		return nil
	}
	r.will = &state.Will{Delay: r.WillDelay, Expiry: w.Properties.Expiry}
	w.Properties.HasExpiry = false // it counts from the time of publishing
	r.will.Message = state.Message{
		Subject: subject, Reply: reply, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain,
		Header: property.AppendBlock(nil, w.QoS, w.Retain, &w.Properties, time.Time{}),
	}
	stored := base64.StdEncoding.EncodedLen(willSize(r.will)) + state.JSONSize(string(subject)+string(reply))
	if r.WillDelay > 0 && stored > recordLimit/4 {
		return packet.Errorf(packet.TooLarge, "the will is too large to be stored with the session for its delay")
	}
	return nil
}

// willSize returns the size in bytes of the header and the payload that a will, which may be nil, is published with.
func willSize(w *state.Will) int {
	if w == nil {
		return 0
	}
	size := len(w.Header) + len(w.Payload)
	if w.Expiry > 0 {
		size += len(property.Expires + ": 4294967295\r\n")
	}
	return size
}

// login authenticates the client, binds its session and sends CONNACK. It blocks.
func (c *codec) login(r *connectRequest, credentials auth.Attempt) {
	c.server.clock.Stop(&c.timer)
	credentials.Name = r.ClientID
	if !c.conn.Authenticate(credentials, "") {
		return
	}
	if size, limit := willSize(r.will), c.conn.MaxPayload(); limit >= 0 && int64(size) > limit {
		c.failSize(size)
		return
	}
	if r.will != nil && r.will.Retain {
		r.will.Header = c.withRetainField(r.will.Header, willSize(r.will))
	}
	request := c.sessionRequest(r)
	properties, failure := c.negotiate(r, &request)
	if failure != nil {
		c.fail(failure)
		return
	}
	c.conn.SetRTT(0)
	c.conn.Target().SetEncoder(c)
	if n := min(r.TopicAliasMaximum, c.server.settings.OutboundAliases); n > 0 {
		c.aliases = &aliasTable{limit: int(n)}
	}
	if !c.conn.Establish(session.Options{Echo: true, Headers: true}) {
		return
	}
	if r.will != nil {
		denied := c.conn.Publisher().Denies(r.will.Subject)
		if denied && c.conn.IsClosed() {
			return // no authorizer could decide on the will, and the stored session stays as it is
		}
	}
	s, present, err := c.server.state.Connect(request)
	if err != nil {
		c.refuseSession(err)
		return
	}
	c.open.Store(s)
	c.session = s
	c.temporary = r.SessionExpiry == 0
	c.restoreFilters()
	if !c.phase.CompareAndSwap(connecting, connected) { // closed meanwhile, perhaps before Stop could see the session
		if s := c.open.Swap(nil); s != nil {
			s.Close(state.Disconnection{DiscardWill: true})
		}
		return
	}
	c.conn.Debugf("Client connected")
	c.startKeepAlive(r.KeepAlive)
	c.send(packet.Connack(c.version, packet.Success, present, properties), "CONNACK sp=%t rc=0", present)
	s.Start()
	c.releaseHeld()
}

func (c *codec) sessionRequest(r *connectRequest) state.ConnectRequest {
	request := state.ConnectRequest{
		Conn: c.conn, Client: c, ClientID: r.ClientID, Level: uint8(c.version), CleanStart: r.CleanStart, Will: r.will,
	}
	if c.version == packet.V5 {
		request.Expiry = r.SessionExpiry
		request.ReceiveMaximum = r.ReceiveMaximum
		request.ServerReceiveMaximum = c.server.settings.ReceiveMaximum
	} else if !r.CleanStart {
		request.Expiry = state.NeverExpires
	}
	request.Expiry = c.server.settings.limitExpiry(request.Expiry)
	return request
}

func (s *Settings) limitExpiry(seconds uint32) uint32 {
	if s.MaxSessionExpiry > 0 {
		return min(seconds, s.MaxSessionExpiry)
	}
	return seconds
}

func (c *codec) refuseSession(err error) {
	code, reason := packet.ServerUnavailable, session.ProtocolViolation
	switch {
	case errors.Is(err, state.ErrClientIDCollision):
		code = packet.InvalidClientID
	case errors.Is(err, state.ErrFlapping):
		code = packet.RateExceeded
		reason = session.DuplicateClientID
	case errors.Is(err, state.ErrBusy):
		code = packet.ServerBusy
	case errors.Is(err, state.ErrQuota):
		code = packet.QuotaExceeded
	}
	c.conn.Errorf("unable to connect: %v", err)
	c.end(ending{code: code}, reason)
}

// negotiate returns the properties of a successful CONNACK, which are nil at level 4. If the client's Maximum Packet
// Size has no room for them, it leaves out those that the client can do without.
func (c *codec) negotiate(r *connectRequest, request *state.ConnectRequest) (*packet.Properties, *packet.Error) {
	if c.version != packet.V5 {
		return nil, nil
	}
	p := c.connackProperties(r, request.Expiry)
	if c.maxPacket == 0 {
		return p, nil
	}
	encode := func() string { return packet.Connack(c.version, packet.Success, false, p) }
	for _, omit := range []func(){
		func() { p.ResponseInfo = "" },
		func() { p.TopicAliasMaximum = nil },
		func() { p.MaximumPacketSize = nil },
		func() {
			p.ReceiveMaximum = nil
			request.ServerReceiveMaximum = 0
		},
	} {
		if !c.fits(len(encode())) {
			omit()
		}
	}
	return p, c.checkResponse(packet.TypeConnack, encode())
}

// connackProperties returns all properties of a successful CONNACK, and applies the server's keep alive to r.
func (c *codec) connackProperties(r *connectRequest, expiry uint32) *packet.Properties {
	settings := &c.server.settings
	p := &packet.Properties{
		ReceiveMaximum: new(settings.ReceiveMaximum), TopicAliasMaximum: new(settings.InboundAliases),
		AuthMethod: r.AuthMethod,
	}
	if limit := c.sessionPacketLimit(); limit < math.MaxInt32 {
		p.MaximumPacketSize = new(uint32(limit))
	}
	if r.assignedID {
		p.AssignedClientID = r.ClientID
	}
	if expiry != r.SessionExpiry {
		p.SessionExpiryInterval = &expiry
	}
	if limit := settings.MaxKeepAlive; limit > 0 && (r.KeepAlive == 0 || r.KeepAlive > limit) {
		r.KeepAlive = limit
		p.ServerKeepAlive = &limit
	}
	if settings.RejectQoS2 {
		p.MaximumQOS = new(byte(1))
	}
	if r.RequestResponseInfo {
		inbox := "_INBOX." + nuid.Next()
		allowed := c.conn.PrepareSubscription(inbox+".>", "")
		if allowed {
			p.ResponseInfo = topic.Name(inbox) + "/"
		}
	}
	return p
}

// describeConnect describes a CONNECT for the trace log, without its secrets.
func describeConnect(p *packet.Connect) []byte {
	b := fmt.Appendf(nil, "clientID=%q keepAlive=%d ", p.ClientID, p.KeepAlive)
	if w := p.Will; w != nil {
		b = fmt.Appendf(b, "will=(topic=%q QoS=%d retain=%t) ", w.Topic, w.QoS, w.Retain)
	}
	if p.CleanStart {
		b = append(b, "clean "...)
	}
	if p.User != "" {
		b = fmt.Appendf(b, "username=%q ", p.User)
	}
	if p.Password != "" {
		b = append(b, "password=****"...)
	}
	return bytes.TrimSpace(b)
}
