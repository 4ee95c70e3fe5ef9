package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

const (
	// UpgradeProtocol is the Upgrade header of [PluginConnect] and [StoreConnect].
	UpgradeProtocol = "nats"
	// InboxPrefix begins the only subjects to which such a connection may subscribe.
	InboxPrefix = "_INBOX.admin"
	// AccountParameter is the query parameter of [StoreConnect] that names the account.
	AccountParameter = "account"
	// ModuleName is what the connections of the admin socket have in place of a module's name, in their user.
	ModuleName = "admin"
)

// Connect returns a connection that speaks the NATS protocol, and is logged in for deployment requests.
func (s Socket) Connect(ctx context.Context) (net.Conn, error) {
	return s.connect(ctx, PluginConnect.Name())
}

// ConnectForRestore returns a connection that speaks the NATS protocol, and may only restore streams in an account.
func (s Socket) ConnectForRestore(ctx context.Context, account string) (net.Conn, error) {
	return s.connect(ctx, StoreConnect.Name()+"?"+url.Values{AccountParameter: {account}}.Encode())
}

func (s Socket) connect(ctx context.Context, target string) (net.Conn, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	upgraded := &bufferedConn{Conn: conn, reader: bufio.NewReader(conn)}
	if err := upgraded.upgrade(target); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", s, err)
	}
	return upgraded, nil
}

// bufferedConn keeps the bytes that have arrived together with the HTTP response.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c *bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func (c *bufferedConn) upgrade(target string) error {
	const request = "POST /%s HTTP/1.1\r\nHost: admin\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n"
	if _, err := fmt.Fprintf(c, request, target, UpgradeProtocol); err != nil {
		return err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return fmt.Errorf("the server has not responded: %w", err)
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	switch response.StatusCode {
	case http.StatusSwitchingProtocols:
		return nil
	case http.StatusNotFound:
		return ErrOlderRelease
	}
	reason, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return ServerError(strings.TrimSpace(string(reason)))
}
