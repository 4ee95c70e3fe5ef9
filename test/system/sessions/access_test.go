//go:build integration

package sessions

import (
	"crypto/tls"
	"net"
	"net/http"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// This file lets the clients follow the changes of addresses, TLS and logins.

const (
	domain                   = "hub"
	origin                   = "https://app.example"
	oldPassword, newPassword = "pw", "other"
)

// listeners are the addresses of one server before and after their changes.
type listeners struct {
	mqtt, secondMQTT string
	http, secondHTTP string
	// setup is what the server has loaded. It lags behind the site's during a rolling restart.
	setup
}

// certificates are an authority, and the certificate that servers and clients present.
type certificates struct {
	*certstest.Authority
	pair *certstest.Pair
}

func (s *site) certificates(u setup) certificates {
	return choose(u, authority, s.authorities[0], s.authorities[1])
}

func (c certificates) client() *tls.Config { return c.Client(c.pair) }

func (u setup) password() string { return choose(u, password, oldPassword, newPassword) }

func (s *site) connectAdmin() {
	at := s.listeners[0]
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // a new password ends the connection
	options := []nats.Option{nats.UserInfo("app", at.password()), quiet}
	if at.changed[serverTLS] {
		options = append(options, nats.Secure(s.certificates(at.setup).client()))
	}
	s.admin = s.Servers[0].Connect(options...)
}

// dialMQTT returns a connection that has sent no packet yet.
func (s *site) dialMQTT(server int, level byte) *mqtt.Client {
	at := s.listeners[server]
	conn := mqtt.Dial(s.t, choose(at.setup, mqttAddress, at.mqtt, at.secondMQTT), level)
	if !at.changed[mqttTLS] {
		return conn
	}
	secure := tls.Client(conn.Conn, s.certificates(at.setup).client())
	return mqtt.NewClient(s.t, &serialWriter{secure, make(chan struct{}, 1)}, level)
}

// serialWriter lets concurrent writers wait on a channel. Virtual time stands still while they wait for the mutex of a
// TLS connection.
type serialWriter struct {
	net.Conn
	writing chan struct{}
}

func (w *serialWriter) Write(data []byte) (int, error) {
	w.writing <- struct{}{}
	defer func() { <-w.writing }()
	return w.Conn.Write(data)
}

// withLogin adds the credentials that a server needs to a request.
func (s *site) withLogin(server int, request mqtt.Connect) mqtt.Connect {
	switch at := s.listeners[server]; {
	case request.User == sensor:
		request.Password = oldPassword
	case !at.changed[mqttAnonymous]:
		request.User = "app"
		request.Password = at.password()
	}
	return request
}

// httpAccess is how a client reaches the HTTP API of a server.
type httpAccess struct {
	client *http.Client
	url    string
	header http.Header // has the login
}

func (s *site) httpAccess(server int) *httpAccess {
	at := s.listeners[server]
	client := vnet.HTTPClient()
	client.Transport.(*http.Transport).TLSClientConfig = s.certificates(at.setup).client()
	login := &http.Request{Header: make(http.Header)}
	if at.changed[httpCookies] {
		login.Header.Set("Origin", origin)
		login.AddCookie(&http.Cookie{Name: "u", Value: "app"})
		login.AddCookie(&http.Cookie{Name: "p", Value: at.password()})
	} else {
		login.SetBasicAuth("app", at.password())
	}
	scheme, addr := choose(at.setup, serverTLS, "http", "https"), choose(at.setup, httpAddress, at.http, at.secondHTTP)
	return &httpAccess{client, scheme + "://" + addr, login.Header}
}
