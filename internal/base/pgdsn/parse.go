package pgdsn

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const expectedForms = "expected postgres://USER:PASSWORD@HOST:PORT/DATABASE, or valid key=value settings"

// Parse parses a connection string, and reads the files that it names. It connects to nothing. An error does not quote
// the string: after a typing mistake, any part of it may be the password.
func Parse(dsn string) (*pgx.ConnConfig, error) {
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, fmt.Errorf("cannot parse the connection string: %w", withoutText(err))
	}
	for _, server := range serversOf(&config.Config) {
		if network, _ := pgconn.NetworkAddress(server.Host, server.Port); network == "unix" {
			continue
		}
		if strings.Contains(server.Host, "@") {
			return nil, errors.New(`the host contains "@": in a password, write it as %40`)
		}
	}
	if err := checkMisplaced(dsn, &config.Config); err != nil {
		return nil, err
	}
	if err := applyLibpqParameters(&config.Config); err != nil {
		return nil, err
	}
	if err := loadClientCertificate(dsn, &config.Config); err != nil {
		return nil, err
	}
	return config, nil
}

// withoutText returns the reason of an error of pgx. pgx quotes the string, and blanks the password only where it
// recognises one.
func withoutText(err error) error {
	if missing, ok := errors.AsType[*fs.PathError](err); ok {
		if hasPassword(missing.Path) {
			return errJoinedPassword
		}
		return missing
	}
	failure, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return errors.New(expectedForms)
	}
	blank := *failure
	blank.ConnString = ""
	_, reason, _ := strings.Cut(blank.Error(), ": ")
	if strings.HasPrefix(reason, "failed to parse as") { // its details quote the word that is wrong
		return errors.New(expectedForms)
	}
	if hasPassword(reason) {
		return errJoinedPassword
	}
	if strings.Contains(reason, `"`) { // its details quote a value
		reason, _, _ = strings.Cut(reason, " (")
	}
	return fmt.Errorf("%s; %s", reason, expectedForms)
}

// serversOf returns the attempts of a connection in their order. A host with sslmode=prefer has two.
func serversOf(config *pgconn.Config) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}
