package configured

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
)

// ErrNoServer means that a configuration file leads to no admin socket.
var ErrNoServer = errors.New("no server of this user runs with it and has an admin socket")

// AdminSocket returns the socket of the server with a configuration file. While a daemon runs with the file, that need
// not be valid. Otherwise the result is the file's admin_socket, on which nothing may listen.
func AdminSocket(ctx context.Context, file string) (string, error) {
	usesVariables := false
	o, report, invalid := config.Load(file, func(name string) (string, bool) {
		value, found := os.LookupEnv(name)
		usesVariables = usesVariables || found
		return value, found
	})
	if invalid == nil {
		invalid = report.Err()
	}
	named := ""
	if invalid == nil {
		named = o.Files.AdminSocket
	}
	// Variables may select one of several servers with this file. If that one is stopped, no other must answer for it.
	if named != "" && (usesVariables || admin.Socket(named).Probe(ctx) == nil) {
		return named, nil
	}
	switch found, err := admin.FindByFile(ctx, file); {
	case found != "" || err != nil:
		return found, err
	case named != "":
		return named, nil
	case invalid != nil:
		return "", fmt.Errorf("%s: %w, and it cannot be read: %w", file, ErrNoServer, invalid)
	}
	return "", fmt.Errorf("%s: %w", file, ErrNoServer)
}
