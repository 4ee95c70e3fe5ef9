package pgdsn

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

var (
	parameterName = regexp.MustCompile(`^[\w.$\x{80}-\x{10ffff}]*$`)
	// portThenAt matches a URL whose password has a "/", so that it ends the host and the rest becomes the database.
	portThenAt = regexp.MustCompile(`^postgres(ql)?://([^/@]*:[^/@]*/[^?]*@|[^/]*/[^?]*@[^?]*[:/])`)

	errJoinedPassword = errors.New(`"password=" is part of another setting: put a space before it, or "&" in a URL`)
)

// checkMisplaced refuses a string that parses, but whose password has become a part of another setting. Errors and logs
// show those settings.
func checkMisplaced(dsn string, config *pgconn.Config) error {
	if portThenAt.MatchString(dsn) {
		return errors.New(`the database contains "@": in a password, write "/" as %2F, and in a name, "@" as %40`)
	}
	shown := slices.AppendSeq([]string{config.User, config.Database}, maps.Values(config.RuntimeParams))
	for _, server := range serversOf(config) {
		shown = append(shown, server.Host)
	}
	if slices.ContainsFunc(shown, hasPassword) {
		return errJoinedPassword
	}
	for _, server := range serversOf(config) {
		network, _ := pgconn.NetworkAddress(server.Host, server.Port)
		if network != "unix" && strings.ContainsAny(server.Host, ";=") {
			return errors.New(`the host contains ";" or "=": separate the settings with spaces`)
		}
	}
	for name := range config.RuntimeParams {
		if !parameterName.MatchString(name) {
			return errors.New(expectedForms)
		}
	}
	return nil
}

func hasPassword(value string) bool { return strings.Contains(strings.ToLower(value), "password=") }
