package configured

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/storedir"
)

// originTimeout bounds the question where a server's configuration comes from.
const originTimeout = 15 * time.Second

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
	switch {
	case named == "":
	case admin.Socket(named).Probe(ctx) == nil:
		err := checkServer(ctx, file, named)
		if err == nil {
			return named, nil
		}
		if !errors.Is(err, ErrNoServer) {
			return "", err
		}
		named = ""
	case usesVariables: // they may select a stopped server, and one of an earlier release cannot say that it is another
		return abspath.Of(named)
	}
	switch found, err := DefaultSocket(ctx, file); {
	case !errors.Is(err, ErrNoServer):
		return found, err
	case named != "":
		return named, nil
	case invalid != nil:
		return "", fmt.Errorf("%w, and it cannot be read: %w", err, invalid)
	default:
		return "", err
	}
}

// DefaultSocket returns the default socket of the one daemon that runs with a file, and whose variables agree with
// those of this process. Without any, it fails with ErrNoServer.
func DefaultSocket(ctx context.Context, file string) (string, error) {
	var found []string
	none := fmt.Errorf("%s: %w", file, ErrNoServer)
	for _, socket := range admin.FindByFile(ctx, file) {
		switch err := checkServer(ctx, file, socket); {
		case err == nil:
			found = append(found, socket)
		case errors.Is(err, ErrNoServer):
			none = err
		default:
			return "", err
		}
	}
	switch len(found) {
	case 0:
		return "", none
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%d servers run with %s. Choose one with --socket; each name begins with a process ID: %s",
		len(found), file, strings.Join(found, " "))
}

// checkServer fails with ErrNoServer if the server on a socket is not the one that the file and the variables name.
func checkServer(ctx context.Context, file, socket string) error {
	mayBeNeighbour := !filepath.IsAbs(socket) && !storedir.SameFile(".", filepath.Dir(file))
	if !mayBeNeighbour && !mayUseVariables(file) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	var origin admin.Origin
	err := admin.Socket(socket).Exchange(ctx, admin.AskOrigin.Name(), nil, &origin)
	if err != nil {
		return fmt.Errorf("asking a server for the origin of its configuration: %w", err)
	}
	if mayBeNeighbour && IsOtherFile(origin.File, file) {
		return fmt.Errorf("%s: %w", file, ErrNoServer)
	}
	if name := conflictingVariable(file, origin.Variables); name != "" {
		return &OtherVariableError{File: file, Socket: socket, Name: name}
	}
	return nil
}

// IsOtherFile reports whether the file that a server has recorded exists here, and differs from the given one.
func IsOtherFile(recorded, given string) bool {
	_, err := os.Stat(recorded)
	return err == nil && !storedir.SameFile(recorded, given)
}
