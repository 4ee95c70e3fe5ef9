package http

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/httpclient"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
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
	posted := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsRemote, auth.ReadsTLS}
	return auth.Description{
		Name:         "http",
		Summary:      "users and tokens that a web service knows",
		Reads:        posted,
		CacheKey:     append([]auth.AttemptField{auth.ReadsClient}, posted...),
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads | auth.Authorizes,

		AuthorizesWith: "authorize_url",
	}
}

// Open reads the TLS files. It does not contact the service.
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	network := hostnet.From(ctx)
	transport, err := httpclient.NewTransport(&http.Transport{
		DialContext: func(ctx context.Context, protocol, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			return network.DialContext(ctx, protocol, address)
		},
		Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: connectTimeout,
		MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: time.Minute,
		MaxResponseHeaderBytes: maxHeaderBytes, DisableCompression: true,
	}, tlsoption.FilesOf(settings))
	if err != nil {
		return nil, outage.Mark(err) // a file may be being written, and a reload may go on
	}
	return &authenticator{
		url: urlOption.Get(settings), secret: secretOption.Get(settings), maxResponse: maxResponseOption.Get(settings),
		requireResult: requireResultOption.Get(settings), host: h, authorizeURL: authorizeURLOption.Get(settings),
		transport: transport,
		client: &http.Client{
			Transport: transport,
			// The status 200 of a login page is no verdict, and another host must not get the credentials.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	url, secret   string
	authorizeURL  string
	maxResponse   int64
	requireResult bool
	host          host.Host
	transport     *httpclient.Transport
	client        *http.Client
}

// Authenticate posts an attempt that has credentials.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	isText := backend.IsText(attempt.User) && backend.IsText(attempt.Password) && backend.IsText(attempt.Token)
	if a.url == "" || !a.hasCredentials(attempt) || attempt.Default || !isText {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	verdict, err := a.judge(ctx, attempt)
	if err != nil {
		return auth.Verdict{}, backend.Redact(err, attempt, a.secret)
	}
	if verdict.Detail != "" {
		verdict.Detail = backend.RedactText(verdict.Detail, attempt, a.secret)
	}
	return verdict, nil
}

// hasCredentials counts a certificate only with require_result. Other services may rely on a user or a token, and
// would reject the users of a later tlsmap entry.
func (a *authenticator) hasCredentials(attempt *auth.Attempt) bool {
	return attempt.User != "" || attempt.Token != "" || a.requireResult && backend.Certificate(attempt) != nil
}

func (a *authenticator) judge(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	d, err := a.ask(ctx, attempt)
	if err != nil || d.outcome != auth.Accept {
		return auth.Verdict{Outcome: d.outcome, Detail: d.detail}, err
	}
	var name string
	if d.record.User == "" {
		name, err = a.verifiedName(ctx, attempt)
		if err != nil {
			return auth.Verdict{}, err
		}
	}
	verdict, err := d.record.Accept(attempt, name)
	if err != nil {
		return auth.Verdict{Outcome: auth.Reject, Detail: "invalid response: " + err.Error()}, nil
	}
	return verdict, nil
}

// verifiedName returns the name of a client that the service has accepted without naming it, or "" if the service may
// have ignored that name. A token or a certificate is valid under any name, so the password must suffice without them.
func (a *authenticator) verifiedName(ctx context.Context, attempt *auth.Attempt) (string, error) {
	unnamed := *attempt
	unnamed.User = ""
	switch {
	case !a.hasCredentials(&unnamed), attempt.Before != nil && attempt.Before.User == attempt.User:
		return attempt.User, nil
	case attempt.User == "", attempt.Password == "":
		return "", nil
	}
	byPassword := attempt.Only(auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote)
	byPassword.Recheck = true
	d, err := a.ask(ctx, byPassword)
	switch {
	case err != nil && !isMissingMember(err):
		return "", err
	case d.outcome == auth.Accept && (d.record.User == "" || d.record.User == attempt.User):
		return attempt.User, nil
	}
	return "", nil
}

// isMissingMember reports whether err has a status with which web frameworks answer a request that lacks a member.
func isMissingMember(err error) bool {
	failure, _ := errors.AsType[statusError](err)
	switch failure.status {
	case http.StatusBadRequest, http.StatusUnprocessableEntity, http.StatusInternalServerError:
		return true
	}
	return false
}

func (a *authenticator) ask(ctx context.Context, attempt *auth.Attempt) (decision, error) {
	response, err := a.post(ctx, a.url, credentialsOf(attempt), attempt.Recheck)
	if err != nil {
		return decision{}, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return a.readBody(response.Body)
	}
	// A body that has been read leaves the connection reusable. The status counts without it.
	_, _ = io.CopyN(io.Discard, response.Body, a.maxResponse)
	return a.readStatus(response)
}

// credentials is the body of a request.
type credentials struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	Client   string `json:"client,omitempty"`
	Address  string `json:"address,omitempty"`

	ClientID    string           `json:"client_id,omitempty"`
	Certificate *certnames.Names `json:"certificate,omitempty"`
}

func credentialsOf(attempt *auth.Attempt) credentials {
	posted := credentials{
		User: attempt.User, Password: attempt.Password, Token: attempt.Token, Client: attempt.Name,
		ClientID: attempt.ClientID(), Certificate: backend.Certificate(attempt),
	}
	if attempt.Remote.IsValid() {
		posted.Address = attempt.Remote.Addr().Unmap().String()
	}
	return posted
}

// post sends a value as JSON.
func (a *authenticator) post(ctx context.Context, url string, posted any, recheck bool) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	body, err := json.Marshal(posted)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, redact.Error(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header["Idempotency-Key"] = nil // not sent; permits a retry if the service has closed an idle connection
	if a.secret != "" {
		request.Header.Set("Authorization", "Bearer "+a.secret)
	}
	if recheck {
		request.Header.Set("Trellis-Recheck", "true")
	}
	response, err := a.client.Do(request)
	if err != nil && !connected.Load() {
		return nil, outage.Unreachable(redact.Error(err))
	}
	if err != nil {
		return nil, redact.Error(err)
	}
	return response, nil
}

// Close closes the connections to the service.
func (a *authenticator) Close(context.Context) error {
	a.client.CloseIdleConnections()
	return nil
}
