package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

// ErrDisabled means that the server serves no deployment requests.
var ErrDisabled = errors.New("deployments are not enabled: add a block such as `deployments { accounts: [APP] }` " +
	"to the configuration of every server, and reload.\n" +
	`If it has that block, the server is too old, or was built without module "deployments"`)

const (
	// silenceTimeout is how long a server may send nothing. It reports progress every second.
	silenceTimeout = 30 * time.Second
	// pollInterval is how often a waiting request checks its connection.
	pollInterval = 100 * time.Millisecond
	// maxChunk bounds the chunks of an upload, in bytes, whatever max_payload allows.
	maxChunk = 1 << 20
)

// Client sends requests on one connection. It runs one Deploy at a time.
type Client struct {
	conn *nats.Conn
	// Progress, if set, is called with what the server is doing whenever that changes.
	Progress func(status string)
}

// New returns a client that acts as the connection's user.
func New(conn *nats.Conn) *Client { return &Client{conn: conn} }

// Deploy uploads a module or bundled script, unless that is nil, and deploys it. It fills in an empty Digest. The
// result may accompany an error.
func (c *Client) Deploy(ctx context.Context, request api.DeployRequest, module []byte) (*api.Result, error) {
	return c.uploadAndChange(ctx, api.DeploySubject, request, module)
}

// DryRun is like Deploy, with its checks and its shadow run, but deploys nothing.
func (c *Client) DryRun(ctx context.Context, request api.DeployRequest, module []byte) (*api.Result, error) {
	result, err := c.uploadAndChange(ctx, api.DryRunSubject, request, module)
	if refusal, ok := errors.AsType[*api.Error](err); ok && strings.HasPrefix(refusal.Description, "unknown request") {
		refusal.Description = "the server's release has no dry run, and nothing was deployed: upgrade it first"
	}
	return result, err
}

func (c *Client) uploadAndChange(
	ctx context.Context, subject string, request api.DeployRequest, module []byte,
) (*api.Result, error) {
	if module != nil {
		if request.Digest == "" {
			request.Digest = api.Digest(module)
		}
		if err := c.upload(ctx, module); err != nil {
			return nil, err
		}
	}
	return c.change(ctx, subject, request)
}

// Rollback returns a transform to an earlier version.
func (c *Client) Rollback(ctx context.Context, request api.Request) (*api.Result, error) {
	return c.change(ctx, api.RollbackSubject, request)
}

// Remove stops a transform. Its history is kept.
func (c *Client) Remove(ctx context.Context, request api.Request) (*api.Result, error) {
	return c.change(ctx, api.RemoveSubject, request)
}

// RemoveAll stops all transforms of a tenant, and deletes their histories. It can be repeated after an error, which the
// results so far accompany.
func (c *Client) RemoveAll(ctx context.Context, owner string) ([]api.Result, error) {
	response, err := c.requestJSON(ctx, api.RemoveSubject, api.Request{Owner: owner, All: true})
	if errors.As(err, new(lostError)) {
		return nil, &api.Error{Code: api.Unknown, Description: err.Error() + "; repeat the removal to complete it"}
	}
	return response.Removed, err
}

// History returns a transform with its latest changes.
func (c *Client) History(ctx context.Context, request api.Request) (*api.Deployment, error) {
	response, err := c.requestJSON(ctx, api.HistorySubject, request)
	if err != nil {
		return nil, err
	}
	if len(response.Deployments) != 1 {
		return nil, errors.New("the server's response has no history")
	}
	return &response.Deployments[0], nil
}

// List returns the deployed transforms of the user's account. The system account gets those of all accounts, unless
// the request names an owner.
func (c *Client) List(ctx context.Context, request api.Request) ([]api.Deployment, error) {
	response, err := c.requestJSON(ctx, api.ListSubject, request)
	return response.Deployments, err
}

func (c *Client) upload(ctx context.Context, module []byte) error {
	size := int(min(c.conn.MaxPayload(), maxChunk))
	if size <= 0 {
		return nats.ErrDisconnected
	}
	for offset := 0; offset == 0 || offset < len(module); offset += size {
		chunk := module[offset:min(offset+size, len(module))]
		if _, err := c.request(ctx, api.UploadSubject(len(module), offset), chunk); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) change(ctx context.Context, subject string, request any) (*api.Result, error) {
	response, err := c.requestJSON(ctx, subject, request)
	if errors.As(err, new(lostError)) && subject != api.DryRunSubject {
		text := fmt.Sprintf("%v; either all servers apply the change or none does, and the history shows which", err)
		return nil, &api.Error{Code: api.Unknown, Description: text}
	}
	if err == nil && response.Result == nil {
		return nil, errors.New("the server's response has no result")
	}
	return response.Result, err
}

func (c *Client) requestJSON(ctx context.Context, subject string, request any) (api.Response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return api.Response{}, fmt.Errorf("encoding the request: %w", err)
	}
	return c.request(ctx, subject, body)
}

// lostError is a request that was sent and got no final response.
type lostError string

func (e lostError) Error() string { return string(e) }

// request sends a request and returns its final response.
func (c *Client) request(ctx context.Context, subject string, body []byte) (api.Response, error) {
	e := exchange{conn: c.conn, server: c.conn.ConnectedServerName(), earlier: c.conn.LastError()}
	e.reconnects = c.conn.Stats().Reconnects
	var err error
	e.replies, err = c.conn.SubscribeSync(c.conn.NewInbox())
	if err != nil {
		return api.Response{}, err
	}
	defer e.replies.Unsubscribe() //nolint:errcheck // it fails only on a closed connection
	if err := c.conn.PublishRequest(subject, e.replies.Subject, body); err != nil {
		return api.Response{}, fmt.Errorf("sending the request: %w", err)
	}
	for status := ""; ; {
		response, err := e.next(ctx)
		switch {
		case err != nil:
			return response, err
		case response.Error != nil:
			return response, response.Error
		case response.Pending == "":
			return response, nil
		case response.Pending != status && c.Progress != nil:
			c.Progress(response.Pending)
		}
		status = response.Pending
	}
}

// exchange is a request in progress, and the state of its connection when it was sent.
type exchange struct {
	conn       *nats.Conn
	replies    *nats.Subscription
	server     string
	reconnects uint64
	earlier    error
}

// next waits for one response.
func (e *exchange) next(ctx context.Context) (api.Response, error) {
	for began := time.Now(); time.Since(began) < silenceTimeout; {
		m, err := e.replies.NextMsg(pollInterval)
		last := e.conn.LastError()
		switch {
		case err == nil:
			return decode(m)
		case errors.Is(err, nats.ErrNoResponders):
			return api.Response{}, ErrDisabled
		case ctx.Err() != nil:
			return api.Response{}, lostError(fmt.Sprintf("stopped waiting for server %s: %v", e.server, ctx.Err()))
		case last != e.earlier && errors.Is(last, nats.ErrPermissionViolation):
			return api.Response{}, last
		case !errors.Is(err, nats.ErrTimeout), !e.conn.IsConnected(), e.conn.Stats().Reconnects != e.reconnects:
			return api.Response{}, lostError("lost the connection to server " + e.server)
		}
	}
	return api.Response{}, lostError(fmt.Sprintf("server %s has not responded for %v", e.server, silenceTimeout))
}

func decode(m *nats.Msg) (response api.Response, err error) {
	if status := m.Header.Get("Status"); status != "" {
		return response, fmt.Errorf("the request was refused: %s %s", status, m.Header.Get("Description"))
	}
	if err := json.Unmarshal(m.Data, &response); err != nil {
		return response, fmt.Errorf("decoding the server's response: %w", err)
	}
	return response, nil
}
