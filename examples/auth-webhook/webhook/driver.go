package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators that ask a web service.
type Driver struct{}

var (
	service = option.Text("url").Required().Doc("Where attempts are posted to, http or https.")
	secret  = option.Text("secret").Secret().Doc("What the service knows the broker by: sent as a bearer token.")
	strict  = option.Switch("require_result").Doc("Trust only status 200 with a result, which no proxy sends.")
	table   = option.NewTable(service, secret, strict)
)

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:    "webhook",
		Summary: "people whom a web service knows",
		Reads:   []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsRemote},
		// Every posted field can affect the verdict.
		CacheKey: []auth.AttemptField{
			auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsRemote, auth.ReadsClient,
		},
		Options: table,
	}
}

// Open validates the URL. It does not contact the service, which may start later.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (auth.Authenticator, error) {
	to, err := url.Parse(service.Get(settings))
	if err != nil {
		return nil, err
	}
	if to.Scheme != "http" && to.Scheme != "https" || to.Host == "" {
		return nil, fmt.Errorf("%q is no address of a web service", to.Redacted())
	}
	client := &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
		},
		// The status 200 of a page that a redirect leads to is no verdict on the credentials.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &hook{url: to.String(), secret: secret.Get(settings), strict: strict.Get(settings), client: client}, nil
}

type hook struct {
	auth.NoAccounts // the driver defines no accounts
	auth.NoTick
	url, secret string
	strict      bool
	client      *http.Client
}

// attempt is the body of a request.
type attempt struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	Client   string `json:"client,omitempty"` // the client's name
	Address  string `json:"address,omitempty"`
}

// decision is the body of a response with status 200.
type decision struct {
	Result    string   `json:"result"`  // allow, deny or ignore
	User      string   `json:"user"`    // default: the user that the client sent, unless it has a token
	Account   string   `json:"account"` // default: the broker's default account
	Publish   []string `json:"publish"` // allowed subjects; all if absent, none if empty
	Subscribe []string `json:"subscribe"`
	Expires   int64    `json:"expires"` // seconds since 1970; 0: never
}

// maxResponse is the size limit of a response, in bytes.
const maxResponse = 64 << 10

// Authenticate calls the service. Without require_result, 401 and 403 reject, and 404 leaves the attempt to the next
// authenticator. Any other status except 200 is an error.
func (h *hook) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if a.User == "" && a.Token == "" {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	status, answer, err := h.post(ctx, a)
	switch {
	case err != nil:
		return auth.Verdict{}, err
	case !h.strict && status == http.StatusNotFound:
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case !h.strict && (status == http.StatusUnauthorized || status == http.StatusForbidden):
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: "the service says no"}, nil
	case status != http.StatusOK:
		return auth.Verdict{}, fmt.Errorf("the service answers with status %d", status)
	}
	d, err := parseDecision(answer)
	if err != nil && isVerdict(answer) { // an error would leave a connected user the old rights
		return auth.Verdict{Outcome: auth.Reject, Detail: "the service's response is malformed"}, nil
	}
	if err != nil {
		return auth.Verdict{}, fmt.Errorf("invalid response of the service: %w", err)
	}
	switch {
	case d.Result == "deny":
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: "the service says no"}, nil
	case d.Result == "ignore":
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case d.Result != "allow" && (h.strict || d.Result != ""):
		return auth.Verdict{}, errors.New("the result of the service is not allow, deny or ignore")
	}
	if d.User == "" && a.User != "" && a.Token != "" {
		d.User = option.Redacted // a token is valid beside any name
	}
	if d.User == "" {
		d.User = a.User
	}
	if d.User == "" {
		return auth.Verdict{}, errors.New("the service does not say who that is")
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: d.identity()}, nil
}

func (h *hook) post(ctx context.Context, a *auth.Attempt) (status int, answer []byte, err error) {
	posted := attempt{User: a.User, Password: a.Password, Token: a.Token, Client: a.Name}
	if a.Remote.IsValid() {
		posted.Address = a.Remote.Addr().String()
	}
	body, err := json.Marshal(posted)
	if err != nil {
		return 0, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if h.secret != "" {
		request.Header.Set("Authorization", "Bearer "+h.secret)
	}
	if a.Recheck {
		request.Header.Set("Trellis-Recheck", "true")
	}
	response, err := h.client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	answer, err = io.ReadAll(io.LimitReader(response.Body, maxResponse))
	return response.StatusCode, answer, err
}

// isVerdict reports whether the service itself has allowed or denied the attempt.
func isVerdict(body []byte) bool {
	var d struct{ Result string }
	return json.Unmarshal(body, &d) == nil && (d.Result == "allow" || d.Result == "deny")
}

// parseDecision refuses what could be a restriction that it does not understand: an unknown member, or one that is
// null or "", which is how many services encode an empty list or a failed look-up.
func parseDecision(body []byte) (*decision, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(body, &members); err != nil {
		return nil, err
	}
	if members == nil {
		return nil, errors.New("it is null")
	}
	for name, value := range members {
		if text := string(value); text == "null" || text == `""` {
			return nil, fmt.Errorf("%q is %s: send a value, such as [] for no subjects, or leave it out", name, text)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	d := new(decision)
	return d, decoder.Decode(d)
}

func (d *decision) identity() *auth.Identity {
	id := &auth.Identity{User: d.User, Key: d.User, Account: d.Account}
	if d.Publish != nil || d.Subscribe != nil {
		id.Permissions = &auth.Permissions{
			Publish: auth.Subjects{Allow: d.Publish}, Subscribe: auth.Subjects{Allow: d.Subscribe},
		}
	}
	if d.Expires != 0 {
		id.Expires = time.Unix(d.Expires, 0)
	}
	return id
}

// Close closes the idle connections.
func (h *hook) Close(context.Context) error {
	h.client.CloseIdleConnections()
	return nil
}
