package inquiry

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
)

// Subject is where requests are published.
const Subject = "$SYS.REQ.USER.AUTH"

// keyHeader carries the server's public curve key in an encrypted request.
const keyHeader = "Nats-Server-Xkey"

// Service describes an auth callout service.
type Service struct {
	Account string // where it subscribes
	Key     string // public account key; the subject claim of requests
	XKey    string // public curve key; if empty, requests are not encrypted
	// Trusts returns an error unless issuer may sign responses, on behalf of account if that is not empty. It is not
	// called for encrypted responses.
	Trusts func(issuer, account string) error
	// Algorithms are those that responses and their user JWTs may have.
	Algorithms algorithm.Allowed
}

// ErrSigner means that a response was signed by an untrusted key.
var ErrSigner = errors.New("auth callout signing key is unknown")

// Refusal is the reason why a service rejected a connection, or why its response is invalid.
type Refusal struct {
	Reason auth.Reason
	Text   string
	// Missing names the account whose JWT is needed and was not found.
	Missing string
}

// Error returns the text.
func (r *Refusal) Error() string { return r.Text }

// Refuse makes a refusal.
func Refuse(reason auth.Reason, format string, args ...any) *Refusal {
	return &Refusal{Reason: reason, Text: fmt.Sprintf(format, args...)}
}

func refuse(format string, args ...any) *Refusal { return Refuse(auth.BadCredentials, format, args...) }

// call sends the request and returns the claims of the issued user, whose public key must be user. It verifies their
// signature and validity, but not their issuer. The error is a *Refusal, or the reason why there was no response. It
// waits until ctx ends.
func (s *Service) call(ctx context.Context, h host.Host, attempt *auth.Attempt, user string) (*jwt.UserClaims, error) {
	server, err := h.Server()
	if err != nil {
		return nil, err
	}
	request, err := s.newRequest(ctx, h, server, attempt, user)
	if err != nil {
		return nil, err
	}
	body, err := h.Ask(ctx, *request)
	switch {
	case errors.Is(err, host.ErrNoAccount):
		return nil, refuse("No valid account %q for auth callout request: %v", s.Account, host.ErrNoAccount)
	case err != nil:
		return nil, err
	case len(body) == 0:
		return nil, refuse("Auth callout violation: %q on account %q", "no reason supplied", s.Account)
	}
	response, err := s.open(h, string(body))
	if err != nil {
		return nil, err
	}
	return s.user(response, server.ID, user)
}

// newRequest returns the signed request, encrypted if the service has a curve key.
func (s *Service) newRequest(
	ctx context.Context, h host.Host, server host.Server, attempt *auth.Attempt, user string,
) (*host.Request, error) {
	if s.XKey == "" {
		server.XKey = ""
	}
	token, err := sign(h, server.ID, s.claims(ctx, server, attempt, user))
	if err != nil {
		return nil, fmt.Errorf("request to the service: %w", err)
	}
	q := &host.Request{Account: s.Account, Subject: Subject, Body: []byte(token)}
	if s.XKey == "" {
		return q, nil
	}
	q.Body, err = h.Seal(q.Body, s.XKey)
	if err != nil {
		return nil, fmt.Errorf("request to the service: %w", err)
	}
	q.Header = map[string]string{keyHeader: server.XKey}
	return q, nil
}

// tokenPrefix is the start of every JWT.
const tokenPrefix = "eyJ"

// response is a decoded response.
type response struct {
	*jwt.AuthorizationResponseClaims
	sealed bool
}

// open decodes a response. The response to an encrypted request may be unencrypted.
func (s *Service) open(h host.Host, body string) (r response, err error) {
	if s.XKey != "" && !strings.HasPrefix(body, tokenPrefix) {
		unsealed, err := h.Unseal([]byte(body), s.XKey)
		if err != nil {
			return r, refuse("Error decrypting auth callout response on account %q: %v", s.Account, err)
		}
		r.sealed, body = true, string(unsealed)
	}
	r.AuthorizationResponseClaims, err = jwt.DecodeAuthorizationResponseClaims(body)
	if err == nil {
		err = s.Algorithms.Check(body)
	}
	if err != nil {
		return r, refuse("%s", capitalised(err))
	}
	issues := jwt.CreateValidationResults()
	r.Validate(issues)
	if len(issues.Issues) > 0 {
		return r, refuse("Authorization response had validation errors: %s", issues.Issues[0].Description)
	}
	return r, nil
}

// user validates a response and returns its user claims.
func (s *Service) user(r response, server, key string) (*jwt.UserClaims, error) {
	switch {
	case r.Subject != key:
		return nil, refuse("Auth callout violation: auth callout response is not for expected user")
	case r.Audience != server:
		return nil, refuse("Auth callout violation: auth callout response is not for server")
	}
	if !r.sealed {
		if err := s.Trusts(r.Issuer, r.IssuerAccount); err != nil {
			return nil, refuse("%s", capitalised(err))
		}
	}
	if r.Error != "" {
		return nil, refuse("Auth callout service returned an error: %s", r.Error)
	}
	user, err := jwt.DecodeUserClaims(r.Jwt)
	if err == nil {
		err = s.Algorithms.Check(r.Jwt)
	}
	if err != nil {
		return nil, refuse("%s", capitalised(err))
	}
	issues := jwt.CreateValidationResults()
	user.Validate(issues)
	switch {
	case len(issues.Issues) > 0:
		return nil, refuse("Error validating user JWT: %s", issues.Issues[0].Description)
	case user.Subject != key:
		return nil, refuse("Expected authorized user of %q but got %q on account %q", key, user.Subject, s.Account)
	}
	return user, nil
}

// capitalised returns the text of an error as it is logged.
func capitalised(err error) string {
	text := err.Error()
	return strings.ToUpper(text[:1]) + text[1:]
}
