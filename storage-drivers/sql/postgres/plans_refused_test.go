package postgres

import (
	"bytes"
	"context"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"
)

// spoilingConn makes the server refuse the setting, as a proxy that filters statements does.
type spoilingConn struct{ net.Conn }

func (c spoilingConn) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, []byte("SET plan_cache_mode"), []byte("NOT plan_cache_mode")))
}

func TestConnectionWorksIfThePlanSettingIsRefused(t *testing.T) {
	t.Parallel()
	serverSocket(t) // without TLS
	config, err := pgx.ParseConfig(server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return spoilingConn{conn}, err
	}
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if err := avoidCachedPlans(t.Context(), conn); err != nil || senderOf(conn).replans {
		t.Fatalf("error %v, replans %t", err, senderOf(conn).replans)
	}
	if err := conn.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
