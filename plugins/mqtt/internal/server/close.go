package server

import (
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
)

// ending says how a connection ends.
type ending struct {
	code packet.Code // for the client; Success sends nothing
	text string
	state.Disconnection
}

// end closes the connection. Any goroutine may call it, and the first call decides.
func (c *codec) end(e ending, reason session.Reason) {
	if c.ending.CompareAndSwap(nil, &e) {
		c.conn.Close(reason)
	}
}

// endInOrder is end for the goroutine that serves the connection. The earlier packets are completed first.
func (c *codec) endInOrder(e ending, reason session.Reason) netio.Status {
	if c.conn.Drain() == netio.Parked {
		c.conn.Publisher().Await()
	}
	c.flushSession()
	c.conn.Flush()
	c.end(e, reason)
	return netio.Closed
}

// fail logs a protocol violation and closes the connection.
func (c *codec) fail(err *packet.Error) netio.Status {
	c.conn.Errorf("%s", err.Text)
	return c.endInOrder(ending{code: err.Code, text: err.Text}, session.ProtocolViolation)
}

func (c *codec) failSize(size int) netio.Status {
	err := packet.Errorf(packet.TooLarge, "maximum payload exceeded: %d vs %d", size, c.conn.MaxPayload())
	c.conn.Errorf("%s", err.Text)
	return c.endInOrder(ending{code: err.Code, text: err.Text}, session.PayloadTooLarge)
}

// disconnect handles DISCONNECT.
func (c *codec) disconnect(body []byte) netio.Status {
	p, err := packet.ReadReason(packet.TypeDisconnect, body)
	if err == nil && c.temporary && p.SessionExpiry != nil && *p.SessionExpiry > 0 {
		err = packet.Errorf(packet.ProtocolError, "a session expiry interval of 0 cannot be changed")
	}
	if err != nil {
		return c.fail(err)
	}
	if c.traced() {
		c.conn.Tracef("<<- [DISCONNECT rc=%d]", p.Code)
	}
	c.conn.NoteCause(clientevent.Goodbye)
	d := state.Disconnection{DiscardWill: p.Code == packet.Success}
	if p.SessionExpiry != nil {
		d.Expiry = new(c.server.settings.limitExpiry(*p.SessionExpiry))
	}
	if d.DiscardWill && c.session.HasWill() {
		return c.leave(d)
	}
	return c.endInOrder(ending{Disconnection: d}, session.ClientClosed)
}

// leave is endInOrder for a DISCONNECT that discards a will. The close tells the client that a crash cannot bring the
// will back, so it waits for the store. Decode has drained the earlier packets.
func (c *codec) leave(d state.Disconnection) netio.Status {
	c.flushSession()
	c.conn.Flush()
	awaitWithdrawal := c.session.Leave(d)
	return c.conn.Offload(func() {
		awaitWithdrawal()
		c.conn.Close(session.ClientClosed)
	})
}

// Disconnect implements [state.Client].
func (c *codec) Disconnect(cause error) {
	code, reason := packet.Unspecified, session.ProtocolViolation
	switch {
	case errors.Is(cause, state.ErrTakenOver):
		code = packet.SessionTakenOver
		reason = session.DuplicateClientID
	case errors.Is(cause, state.ErrGivenUp):
		reason = session.ServerLost
	case errors.Is(cause, state.ErrReceiveMaximum):
		code = packet.ReceiveMaximumExceeded
	case errors.Is(cause, state.ErrHeldUp):
		code = packet.QuotaExceeded
	case errors.Is(cause, state.ErrProtocol):
		code = packet.ProtocolError
	}
	c.end(ending{code: code}, reason)
}

// EncodeError implements [session.Codec]. MQTT has no error packet: Stop reports an error that closes the connection.
// A subscription that a reload revokes closes it too, since the client cannot be told otherwise.
func (c *codec) EncodeError(err *session.Error) string {
	if err.Code == session.CodeSubscribeDenied {
		c.end(ending{code: packet.NotAuthorized, text: err.Text}, session.AuthFailure)
	}
	return ""
}

// Start implements [session.Codec]. A client that needs credentials is under the authentication timeout instead.
func (c *codec) Start() {
	if !c.conn.LoginPending() {
		c.arm(c.server.settings.ConnectTimeout, func(time.Time) {
			c.conn.Debugf("No CONNECT within %v", c.server.settings.ConnectTimeout)
			c.conn.Close(session.AuthTimeout)
		})
	}
}

func (c *codec) arm(d time.Duration, due func(time.Time)) {
	c.server.clock.Arm(&c.timer, d, due)
	if c.conn.IsClosed() { // checked afterwards, since Stop may run at any time
		c.server.clock.Stop(&c.timer)
	}
}

// startKeepAlive closes the connection after one and a half intervals without input.
func (c *codec) startKeepAlive(seconds uint16) {
	if seconds == 0 {
		return
	}
	limit, reason := time.Duration(seconds)*time.Second*3/2, session.ReadError
	if c.version == packet.V5 {
		reason = session.StaleConnection // which leaves time to write DISCONNECT
	}
	var check func(time.Time)
	check = func(now time.Time) {
		sinceHeld := max(now.UnixNano()-c.conn.Publisher().Source().HeldUntil(), 0)
		silence := min(c.server.time.Steady()-c.lastInput.Load(), sinceHeld)
		if left := limit - time.Duration(silence); left > 0 {
			c.arm(left, check)
			return
		}
		c.conn.Debugf("Keep alive of %d seconds has expired", seconds)
		c.conn.NoteCause(clientevent.KeepAlive)
		c.end(ending{code: packet.KeepAliveTimeout}, reason)
	}
	c.lastInput.Store(c.server.time.Steady())
	c.arm(limit, check)
}

// Stop implements [session.Codec]. It sends the last packet and closes the session.
func (c *codec) Stop() {
	c.server.clock.Stop(&c.timer)
	phase := c.phase.Swap(closed)
	e := c.ending.Load()
	if e == nil {
		e = &ending{code: c.codeFor(c.conn.Reason(), phase)}
	}
	if phase < connected {
		c.countRefusal(e.code)
	}
	if e.code != packet.Success {
		c.sendFailure(e, phase)
	}
	c.bridge.Load().close()
	if s := c.open.Swap(nil); s != nil {
		s.Close(e.Disconnection)
	}
}

// codeFor returns the reason code for a close that the codec did not decide.
func (c *codec) codeFor(reason session.Reason, phase int32) packet.Code {
	switch reason {
	case session.AuthFailure:
		if phase == connecting && c.version == packet.V5 && c.hasCredentials {
			return packet.BadCredentials
		}
		return packet.NotAuthorized
	case session.AuthExpired, session.ProxyNotTrusted, session.ProxyRequired, session.MissingAccount:
		return packet.NotAuthorized
	case session.AuthUnavailable:
		if phase == connecting {
			return packet.ServerUnavailable
		}
		return packet.ServerBusy // a DISCONNECT cannot have the other code
	case session.CredentialsRevoked:
		return packet.Banned
	case session.TooManyConnections, session.TooManyInAccount, session.TooManySubscriptions:
		return packet.QuotaExceeded
	case session.PayloadTooLarge:
		return packet.TooLarge
	case session.Kicked:
		return packet.AdministrativeAction
	case session.ServerShutdown:
		switch {
		case c.server.redirect.Load():
			return packet.UseAnotherServer
		case phase == connecting:
			return packet.ServerUnavailable
		}
		return packet.ShuttingDown
	}
	return packet.Success
}

// sendFailure sends the CONNACK or DISCONNECT that tells why the connection ends, if the protocol has one.
func (c *codec) sendFailure(e *ending, phase int32) {
	if phase == awaitingConnect { // the version is unknown
		if e.code == packet.QuotaExceeded {
			c.conn.Send(packet.Connack(packet.V311, e.code, false, nil))
		}
		return
	}
	const maxText, overhead = 200, 10
	p := new(packet.Properties)
	if c.fits(maxText + overhead) {
		p.ReasonString = strings.ToValidUTF8(e.text[:min(len(e.text), maxText)], "")
	}
	if phase == connecting {
		c.send(packet.Connack(c.version, e.code, false, p), "CONNACK sp=false rc=%d", e.code)
	} else if c.version == packet.V5 {
		c.send(packet.Disconnect(e.code, p), "DISCONNECT rc=%d", e.code)
	}
}

// fits reports whether the client's Maximum Packet Size allows a packet of that many bytes.
func (c *codec) fits(size int) bool { return c.maxPacket == 0 || int64(size) <= int64(c.maxPacket) }

// checkResponse returns an error if the client cannot receive a response that it needs.
func (c *codec) checkResponse(t packet.Type, encoded string) *packet.Error {
	if c.fits(len(encoded)) {
		return nil
	}
	return packet.Errorf(packet.TooLarge, "%s of %d bytes would exceed the client's maximum packet size of %d",
		t, len(encoded), c.maxPacket)
}

// send writes a packet at once, if the client can receive it, and describes it in the trace log. Any goroutine may
// call it.
func (c *codec) send(encoded, format string, args ...any) {
	if encoded == "" || !c.fits(len(encoded)) {
		return
	}
	if c.traced() {
		c.conn.Tracef("->> ["+format+"]", args...)
	}
	c.conn.Send(encoded)
}
