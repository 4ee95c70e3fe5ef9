package mysqldsn

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
)

var errForm = errors.New("expected USER:PASSWORD@tcp(HOST:PORT)/DATABASE, with valid parameters")

// Parse parses a connection string. It connects to nothing. An error does not quote the string: after a typing mistake,
// any part of it may be the password.
func Parse(dsn string) (config *mysql.Config, err error) {
	defer func() {
		if recover() != nil { // the library panics on the parameter strict, which it no longer has
			config = nil
			err = errForm
		}
	}()
	config, err = mysql.ParseDSN(dsn)
	if err != nil || !isKnownNetwork(config) || hasMisplacedCredentials(config) {
		return nil, errForm
	}
	if config.Net == "tcp" && !hasPort(config.Addr) {
		return nil, errForm
	}
	return config, nil
}

// hasPort reports whether an address ends in the number or the name of a port.
func hasPort(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	return err == nil
}

// isKnownNetwork reports whether the part before the address names a network. If the "@" is missing, that part is the
// user with the password, and the error of each connection would quote it.
func isKnownNetwork(config *mysql.Config) bool {
	if slices.Contains([]string{"tcp", "tcp4", "tcp6", "unix"}, config.Net) {
		return true
	}
	// A program may have registered a network, which only an attempt can tell. This one is cancelled from the start.
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return false
	}
	conn, err := connector.Connect(ctx)
	if err == nil {
		_ = conn.Close() // it has not been used
	}
	_, unknown := errors.AsType[net.UnknownNetworkError](err)
	return !unknown
}

// hasMisplacedCredentials reports whether the address or the database has the separator that ends a password.
func hasMisplacedCredentials(config *mysql.Config) bool {
	return config.Net != "unix" && strings.Contains(config.Addr, "@") || strings.Contains(config.DBName, "@tcp(")
}
