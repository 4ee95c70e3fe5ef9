package module

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
)

// Command is a subcommand of the program, as in "broker NAME ARGUMENT...".
type Command struct {
	Name string
	// Usage is one line for the list of commands, without a final period.
	Usage string
	// Run gets the arguments after the name. ctx ends at an interrupt. An error is printed, with exit code 1.
	Run func(ctx context.Context, args []string) error
}

// Ask sends a request to one of Component.Endpoints, over the admin socket of a server on this machine, and decodes the
// answer into response. Both are JSON. The options that [Module.Load] returns have the path as Files.AdminSocket.
func Ask(ctx context.Context, socket, endpoint string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return admin.Socket(socket).Exchange(ctx, endpoint, body, response)
}

// FindSocket returns the admin socket of the daemon that runs with a configuration file, or "". Unlike [Module.Load] it
// needs none of the daemon's variables, but passes over a daemon whose values differ from those that are set. It fails
// if several daemons remain.
func FindSocket(ctx context.Context, file string) (string, error) {
	socket, err := configured.DefaultSocket(ctx, file)
	if errors.Is(err, configured.ErrNoServer) {
		return "", nil
	}
	return socket, err
}
