package connect

import (
	"context"
	"net/http"

	"github.com/trellismq/trellis/internal/base/admin"
)

// Admin sends a request to the admin socket of a server on this machine.
func Admin(ctx context.Context, socket, verb string, body []byte) (*http.Response, error) {
	return admin.Socket(socket).Post(ctx, verb, body)
}
