package http

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// connectTimeout ends a dial or a handshake, which outlive the call that has started them.
	connectTimeout     = 10 * time.Second
	maxIdleConnections = 128
	maxHeaderBytes     = 64 << 10
)

// Driver makes authenticators that ask a web service.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	posted := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsRemote}
	return auth.Description{
		Name:         "http",
		Summary:      "users and tokens that a web service knows",
		Reads:        posted,
		CacheKey:     append([]auth.AttemptField{auth.ReadsClient}, posted...),
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads,
	}
}

// Open reads the TLS files. It does not contact the service.
func (Driver) Open(ctx context.Context, settings *option.Settings, _ host.Host) (auth.Authenticator, error) {
	config, err := tlsConfig(settings)
	if err != nil {
		return nil, err
	}
	network := hostnet.From(ctx)
	return &authenticator{
		url: urlOption.Get(settings), secret: secretOption.Get(settings), maxResponse: maxResponseOption.Get(settings),
		client: &http.Client{
			Transport: &http.Transport{
				DialContext: func(ctx context.Context, protocol, address string) (net.Conn, error) {
					ctx, cancel := context.WithTimeout(ctx, connectTimeout)
					defer cancel()
					return network.DialContext(ctx, protocol, address)
				},
				Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: connectTimeout,
				MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: time.Minute,
				MaxResponseHeaderBytes: maxHeaderBytes, DisableCompression: true,
			},
			// The status 200 of a login page is no verdict, and another host must not get the credentials.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	url, secret string
	maxResponse int64
	client      *http.Client
}

// Authenticate posts an attempt that has a user or a token.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	isText := backend.IsText(attempt.User) && backend.IsText(attempt.Password) && backend.IsText(attempt.Token)
	if attempt.User == "" && attempt.Token == "" || attempt.Default || !isText {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	verdict, err := a.ask(ctx, attempt)
	if err != nil {
		return auth.Verdict{}, backend.Redact(err, attempt, a.secret)
	}
	return verdict, nil
}

func (a *authenticator) ask(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	response, err := a.post(ctx, attempt)
	if err != nil {
		return auth.Verdict{}, redact.Error(err)
	}
	defer response.Body.Close()
	status := response.StatusCode
	if status != http.StatusOK {
		// A body that has been read leaves the connection reusable. The status counts without it.
		_, _ = io.CopyN(io.Discard, response.Body, a.maxResponse)
	}
	switch {
	case status == http.StatusOK:
		return a.accept(response.Body, attempt)
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		detail := fmt.Sprintf("the service answers with status %d", status)
		return auth.Verdict{Outcome: auth.Reject, Detail: detail}, nil
	case status == http.StatusNotFound:
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case status/100 == 3:
		return auth.Verdict{}, fmt.Errorf("the service answers with status %d, and no redirect is followed", status)
	}
	return auth.Verdict{}, fmt.Errorf("the service answers with status %d, not 200, 401, 403 or 404", status)
}

// credentials is the body of a request.
type credentials struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	Client   string `json:"client,omitempty"`
	Address  string `json:"address,omitempty"`
}

func (a *authenticator) post(ctx context.Context, attempt *auth.Attempt) (*http.Response, error) {
	posted := credentials{User: attempt.User, Password: attempt.Password, Token: attempt.Token, Client: attempt.Name}
	if attempt.Remote.IsValid() {
		posted.Address = attempt.Remote.Addr().Unmap().String()
	}
	body, err := json.Marshal(posted)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, a.url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header["Idempotency-Key"] = nil // not sent; permits a retry if the service has closed an idle connection
	if a.secret != "" {
		request.Header.Set("Authorization", "Bearer "+a.secret)
	}
	return a.client.Do(request)
}

// accept returns the verdict for a response with status 200.
func (a *authenticator) accept(body io.Reader, attempt *auth.Attempt) (auth.Verdict, error) {
	text, err := io.ReadAll(io.LimitReader(body, a.maxResponse+1))
	if err != nil {
		return auth.Verdict{}, fmt.Errorf("reading the response: %w", err)
	}
	if int64(len(text)) > a.maxResponse {
		return auth.Verdict{}, fmt.Errorf("the response exceeds max_response of %d bytes", a.maxResponse)
	}
	var verdict auth.Verdict
	record, err := parseResponse(text)
	if err == nil {
		verdict, err = record.Accept(attempt)
	}
	if err != nil {
		return auth.Verdict{}, fmt.Errorf("invalid response: %w", err)
	}
	return verdict, nil
}

// Close closes the connections to the service.
func (a *authenticator) Close(context.Context) error {
	a.client.CloseIdleConnections()
	return nil
}
