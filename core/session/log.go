package session

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
)

// redacted stands for a token in logs and monitoring.
const redacted = "[REDACTED]"

// description is what logs and monitoring show of a client. It is immutable.
type description struct {
	name, lang, version string // as the client gave them

	account string // empty until the login has succeeded
	logUser string // user:NAME, nkey:KEY or token; empty without authentication
	user    string // the bare name or key
	isNKey  bool
}

var undescribed = new(description)

func (c *Conn) describe() *description {
	if d := c.description.Load(); d != nil {
		return d
	}
	return undescribed
}

// newDescription describes a client by the credentials that it sent.
func newDescription(a *auth.Attempt, id *auth.Identity) *description {
	d := &description{name: a.Name, lang: a.Lang, version: a.Version}
	switch {
	case id.Renamed || a.Default:
		d.user = id.User
	case a.NKey != "":
		d.user, d.isNKey = a.NKey, true
	case a.Token != "" && a.User == "":
		d.user = redacted
	case id.User != "":
		d.user = id.User
	default:
		d.user = a.User
	}
	return d
}

// describeStranger describes a client that has not logged in yet.
func describeStranger(a *auth.Attempt) *description {
	d := newDescription(a, anonymous.identity)
	for _, text := range []*string{&d.name, &d.lang, &d.version, &d.user} {
		*text = Abridged(*text)
	}
	return d
}

// maxStrangerText is how many bytes of each text are logged and remembered of a client that has not logged in.
const maxStrangerText = 256

// Abridged returns the start of a text from such a client. The list of closed connections keeps thousands of those, and
// a login may be long.
func Abridged(text string) string {
	if len(text) <= maxStrangerText {
		return text
	}
	return strings.ToValidUTF8(text[:maxStrangerText], "") + "..."
}

// describe describes a client after its login.
func (g *grant) describe(authRequired bool) *description {
	d := newDescription(g.attempt, g.identity)
	d.account = g.account.Name()
	// The password of an MQTT client is also offered as a token, so only the identity tells which one was checked.
	isKnownByName := g.identity.Renamed || g.attempt.User != "" && g.identity.User == g.attempt.User
	switch {
	case !authRequired:
	case d.isNKey:
		d.logUser = "nkey:" + d.user
	case g.attempt.Token != "" && !isKnownByName:
		d.logUser = "token"
	default:
		d.logUser = "user:" + g.identity.User
	}
	return d
}

// library returns vVERSION:LANG:NAME, without the empty parts.
func (d *description) library() string {
	parts := []string{"", d.lang, d.name}
	if d.version != "" {
		parts[0] = "v" + d.version
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ":")
}

// idLabels precede the connection ID in log lines. Other types have "cid".
var idLabels = map[auth.ConnectionType]string{auth.WebSocket: "wid", auth.MQTT: "mid", auth.MQTTWS: "mid_ws"}

// String names the connection in log lines: its address and ID, and the client library and user once they are known.
func (c *Conn) String() string {
	address := "pipe"
	if remote := c.Remote(); remote.IsValid() {
		address = remote.String()
	}
	if r := c.request; r != nil && r.ForwardedFor.Is4() {
		address = r.ForwardedFor.String() + "/" + address
	} else if r != nil && r.ForwardedFor.Is6() {
		address = "[" + r.ForwardedFor.String() + "]/" + address
	}
	s, d := fmt.Sprintf("%s - %s:%d", address, cmp.Or(idLabels[c.connType], "cid"), c.ID()), c.describe()
	if library := d.library(); library != "" {
		s += fmt.Sprintf(" - %q", library)
	}
	if d.logUser != "" {
		s += fmt.Sprintf(" - %q", d.account+"/"+d.logUser)
	}
	return s
}

// Errorf logs an error of the connection. Like the other log methods, any goroutine may call it.
func (c *Conn) Errorf(format string, args ...any) {
	c.manager.config.Log.Errorf("%s - %s", c, fmt.Sprintf(format, args...))
}

// Noticef logs a notice about the connection.
func (c *Conn) Noticef(format string, args ...any) {
	c.manager.config.Log.Noticef("%s - %s", c, fmt.Sprintf(format, args...))
}

// Debugf logs a debug line about the connection.
func (c *Conn) Debugf(format string, args ...any) {
	if log := c.manager.config.Log; log.Debug() {
		log.Debugf("%s - %s", c, fmt.Sprintf(format, args...))
	}
}

// Tracef logs a protocol line. Call it only while Target().Logged() is true.
func (c *Conn) Tracef(format string, args ...any) {
	c.manager.config.Log.Tracef("%s - %s", c, fmt.Sprintf(format, args...))
}
