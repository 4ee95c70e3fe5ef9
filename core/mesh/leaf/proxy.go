package leaf

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/trellismq/trellis/core/mesh/dial"
)

// maxProxyResponse is the longest response header of a proxy, in bytes.
const maxProxyResponse = 16 << 10

var proxyPorts = map[string]string{"http": "80", "https": "443"}

// tunnel returns a connection to address through the proxy.
func (p *Proxy) tunnel(ctx context.Context, via dial.Func, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.Timeout, timeout))
	defer cancel()
	conn, err := via(ctx, net.JoinHostPort(p.URL.Hostname(), cmp.Or(p.URL.Port(), proxyPorts[p.URL.Scheme])))
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	socket := conn
	keep := context.AfterFunc(ctx, func() { socket.Close() })
	if p.URL.Scheme == "https" {
		config := cmp.Or(p.TLS, &tls.Config{MinVersion: tls.VersionTLS12}).Clone()
		config.ServerName = p.URL.Hostname()
		conn = tls.Client(conn, config)
	}
	err = p.connect(conn, address)
	aborted := !keep()
	if aborted {
		err = ctx.Err()
	}
	if err != nil {
		socket.Close()
		return nil, fmt.Errorf("proxy %s: %w", p.URL.Host, err)
	}
	return conn, nil
}

func (p *Proxy) connect(conn net.Conn, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address,
		Header: http.Header{}}
	if p.User != "" {
		request.Header.Set("Proxy-Authorization",
			"Basic "+base64.StdEncoding.EncodeToString([]byte(p.User+":"+p.Password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// Byte by byte, because what follows the header belongs to the tunnel.
	head := make([]byte, 0, maxProxyResponse)
	for !bytes.HasSuffix(head, []byte("\r\n\r\n")) && !bytes.HasSuffix(head, []byte("\n\n")) {
		if len(head) == cap(head) {
			return fmt.Errorf("the response is longer than %d bytes", maxProxyResponse)
		}
		head = head[:len(head)+1]
		if _, err := io.ReadFull(conn, head[len(head)-1:]); err != nil {
			return err
		}
	}
	response, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(head)), request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("CONNECT was refused with %q", response.Status)
	}
	return nil
}
