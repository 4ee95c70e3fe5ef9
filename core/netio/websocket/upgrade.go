package websocket

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/trellismq/trellis/core/session"
)

// refusal is the reason for an HTTP error response.
type refusal struct {
	status int
	cause  string
}

func (r *refusal) response() []byte {
	text := http.StatusText(r.status)
	return fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\n"+
		"Sec-Websocket-Version: 13\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n"+
		"Content-Length: %d\r\n\r\n%s\n",
		r.status, text, len(text)+1, text)
}

// upgrade is an accepted request.
type upgrade struct {
	mode
	endpoint Endpoint
	request  session.Request
	response []byte
}

// negotiate decides on the head of a request.
func (s *Server) negotiate(head []byte, secure bool) (*upgrade, *refusal) {
	r, err := http.ReadRequest(bufio.NewReaderSize(bytes.NewReader(head), len(head)))
	if err != nil {
		return nil, &refusal{http.StatusBadRequest, fmt.Sprintf("not an HTTP request: %.32q", head)}
	}
	u, name, mqtt := &upgrade{endpoint: s.endpoints.Clients}, "client", false
	switch path := r.URL.EscapedPath(); {
	case strings.HasSuffix(path, leafPath):
		u.endpoint, name = s.endpoints.LeafNodes, "leafnode"
	case strings.HasSuffix(path, "/mqtt"):
		u.endpoint, name, mqtt = s.endpoints.MQTT, "mqtt", true
	default:
		u.request = s.options.Cookies.read(r)
	}
	if mqtt && s.endpoints.NoMQTT != nil {
		return nil, &refusal{http.StatusNotFound, s.endpoints.NoMQTT.Error()}
	}
	if u.endpoint == nil {
		return nil, &refusal{http.StatusNotFound, name + " websocket endpoint not enabled"}
	}
	if refused := checkRequest(r); refused != nil {
		return nil, refused
	}
	if err := s.checkOrigin(r, secure); err != nil {
		return nil, &refusal{http.StatusForbidden, "origin not allowed: " + err.Error()}
	}
	if addr, err := netip.ParseAddr(r.Header.Get("X-Forwarded-For")); err == nil && addr.Zone() == "" {
		u.request.ForwardedFor = addr
	}
	agent := r.Header.Get("User-Agent")
	u.masked = r.Header.Get(noMaskingHeader) != "true"
	extension, offered := acceptDeflate(r.Header)
	u.compress = s.options.Compress && offered
	u.noText = mqtt
	u.browser = strings.HasPrefix(agent, "Mozilla/")
	u.safari = u.browser && strings.Contains(agent, "Version/") && strings.Contains(agent, "Safari/")

	out := fmt.Appendf(nil, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Accept: %s\r\n", acceptKey(r.Header.Get("Sec-Websocket-Key")))
	if u.compress {
		out = fmt.Appendf(out, "%s: %s\r\n", extensionsHeader, extension)
	}
	if !u.masked {
		out = append(out, noMaskingHeader+": true\r\n"...)
	}
	if mqtt && hasToken(r.Header, "Sec-Websocket-Protocol", "mqtt") {
		out = append(out, "Sec-Websocket-Protocol: mqtt\r\n"...)
	}
	u.response = append(append(out, s.headers...), "\r\n"...)
	return u, nil
}

// acceptDeflate returns the response to the first offer of permessage-deflate that the server can keep to.
func acceptDeflate(h http.Header) (response string, ok bool) {
	for parameters := range elements(h, extensionsHeader, deflateName) {
		// The shared compressors use the largest window.
		switch bits, limited := findParameter(parameters, "server_max_window_bits"); {
		case !limited:
			return deflateExtension, true
		case bits == "15":
			return deflateExtension + "; server_max_window_bits=15", true
		}
	}
	return "", false
}

// checkRequest applies the rules of RFC 6455. Its texts are those of nats-server.
func checkRequest(r *http.Request) *refusal {
	key := r.Header.Get("Sec-Websocket-Key")
	var cause string
	switch nonce, err := base64.StdEncoding.DecodeString(key); {
	case r.Method != http.MethodGet:
		return &refusal{http.StatusMethodNotAllowed, "request method must be GET"}
	case r.Host == "":
		cause = "'Host' missing in request"
	case !hasToken(r.Header, "Upgrade", "websocket"):
		cause = "invalid value for header 'Upgrade'"
	case !hasToken(r.Header, "Connection", "Upgrade"):
		cause = "invalid value for header 'Connection'"
	case key == "":
		cause = "key missing"
	case err != nil || len(nonce) != keySize:
		cause = "invalid websocket key"
	case !hasToken(r.Header, "Sec-Websocket-Version", "13"):
		cause = "invalid version"
	default:
		return nil
	}
	return &refusal{http.StatusBadRequest, cause}
}

// Cookies names the cookies that hold credentials. An empty name is not read.
type Cookies struct{ User, Password, Token, JWT string }

func (c Cookies) read(r *http.Request) (request session.Request) {
	if c == (Cookies{}) {
		return request
	}
	value := func(name string) string {
		all := r.CookiesNamed(name)
		if len(all) == 0 {
			return ""
		}
		return strings.Clone(all[len(all)-1].Value) // does not keep the other cookies in memory
	}
	return session.Request{User: value(c.User), Password: value(c.Password), Token: value(c.Token), JWT: value(c.JWT)}
}
