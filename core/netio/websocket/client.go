package websocket

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/netio"
)

// leafPath ends the path of a leaf node's request.
const leafPath = "/leafnode"

// Request describes the upgrade that a leaf node asks for.
type Request struct {
	URL        *url.URL  // of the remote; leafPath is appended
	TLS        *tls.Conn // the completed handshake, or nil
	Compress   bool
	NoMasking  bool
	Timeout    time.Duration
	MaxPayload func() int // sets the limit of compressed messages
}

// Connect runs the client side of the upgrade on a dialled socket. After an error, the caller closes the socket.
func Connect(socket *netio.Conn, r Request) (*Conn, error) {
	lower, deadline := socket.NegotiableTransport(), time.Now().Add(r.Timeout)
	var nonce [keySize]byte
	rand.Read(nonce[:])
	key := base64.StdEncoding.EncodeToString(nonce[:])
	if err := socket.Write(r.encode(key), r.Timeout); err != nil {
		return nil, err
	}
	head, err := readHead(socket, deadline)
	if err != nil {
		return nil, fmt.Errorf("no answer to the websocket request: %w", err)
	}
	m, err := r.checkResponse(head, key)
	if err == nil {
		err = socket.EndNegotiation()
	}
	if err != nil {
		return nil, err
	}
	return newConn(socket, lower, r.TLS, m, r.MaxPayload), nil
}

func (r *Request) encode(key string) []byte {
	target := url.URL{Path: strings.TrimSuffix(r.URL.Path, "/") + leafPath, RawQuery: r.URL.RawQuery}
	out := fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: trellis\r\nConnection: Upgrade\r\n"+
		"Upgrade: websocket\r\nSec-WebSocket-Key: %s\r\nSec-WebSocket-Version: 13\r\n",
		target.RequestURI(), r.URL.Host, key)
	if r.Compress {
		out = append(out, extensionsHeader+": "+deflateExtension+"\r\n"...)
	}
	if r.NoMasking {
		out = append(out, noMaskingHeader+": true\r\n"...)
	}
	return append(out, "\r\n"...)
}

func (r *Request) checkResponse(head []byte, key string) (mode, error) {
	response, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(head)), nil)
	if err != nil {
		return mode{}, fmt.Errorf("invalid websocket connection: not an HTTP response: %.32q", head)
	}
	defer response.Body.Close()
	h := response.Header
	if response.StatusCode != http.StatusSwitchingProtocols {
		return mode{}, fmt.Errorf("invalid websocket connection: status %.64q", response.Status)
	}
	if !hasToken(h, "Upgrade", "websocket") || !hasToken(h, "Connection", "Upgrade") ||
		h.Get("Sec-Websocket-Accept") != acceptKey(key) {
		return mode{}, errors.New("invalid websocket connection: the response does not confirm the upgrade")
	}
	parameters, compress := findElement(h, extensionsHeader, deflateName)
	has := func(name string) bool {
		_, found := findParameter(parameters, name)
		return found
	}
	asOffered := r.Compress && has("server_no_context_takeover") && has("client_no_context_takeover")
	if compress && (!asOffered || has("client_max_window_bits")) {
		return mode{}, errors.New("compression negotiation error")
	}
	return mode{client: true, compress: compress, masked: !r.NoMasking || h.Get(noMaskingHeader) != "true"}, nil
}
