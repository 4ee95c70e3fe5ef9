package inquiry

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/jwtread"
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
	Key     string // account ID; the subject claim of requests
	XKey    string // public curve key; if empty, requests are not encrypted
	// Signer returns the public key of an issuer, or an error unless that may sign responses, on behalf of account if
	// that is not empty. It is not called for encrypted responses with an Ed25519 signature, unless Rotated is set.
	Signer func(issuer, account string) (string, error)
	// Rotated says that the account's first key was replaced, perhaps because it has leaked.
	Rotated bool
	// Algorithms are those that requests, responses and user JWTs may have.
	Algorithms algorithm.Allowed

	// The remaining fields decide on the algorithm of requests; see requestAlgorithm.
	Users       []string // the service's own
	PostQuantum bool     // the service is known to verify ML-DSA
	Authority   string   // the operator's key that has signed the account; empty outside operator mode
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

// call sends the request and returns the claims and the JWT of the issued user, whose public key must be user. It
// checks their validity, but neither their issuer nor a post-quantum signature. The error is a *Refusal, or the reason
// why there was no response. It waits until ctx ends.
func (s *Service) call(
	ctx context.Context, h host.Host, attempt *auth.Attempt, user string,
) (*jwt.UserClaims, string, error) {
	from, err := s.newSender(h)
	if err != nil {
		return nil, "", err
	}
	body, err := s.ask(ctx, from, attempt, user)
	if err != nil {
		return nil, "", err
	}
	response, err := s.open(from, string(body))
	if err != nil {
		return nil, "", err
	}
	issued, err := s.user(response, from.server.ID, user)
	return issued, response.Jwt, err
}

// ask sends the request and returns the body of the response.
func (s *Service) ask(ctx context.Context, from *sender, attempt *auth.Attempt, user string) ([]byte, error) {
	request, err := s.newRequest(ctx, from, attempt, user)
	if err != nil {
		return nil, err
	}
	body, err := from.host.Ask(ctx, *request)
	switch {
	case errors.Is(err, host.ErrNoAccount):
		return nil, refuse("No valid account %q for auth callout request: %v", s.Account, host.ErrNoAccount)
	case err != nil:
		return nil, err
	case len(body) == 0:
		return nil, refuse("Auth callout violation: %q on account %q", "no reason supplied", s.Account)
	}
	return body, nil
}

// newRequest returns the signed request, encrypted if the service has a curve key.
func (s *Service) newRequest(
	ctx context.Context, from *sender, attempt *auth.Attempt, user string,
) (*host.Request, error) {
	token, err := from.sign(s.claims(ctx, from.server, attempt, user))
	if err != nil {
		return nil, fmt.Errorf("request to the service: %w", err)
	}
	q := &host.Request{Account: s.Account, Subject: Subject, Body: []byte(token)}
	if s.XKey == "" {
		return q, nil
	}
	q.Body, err = from.seal(q.Body, s.XKey)
	if err != nil {
		return nil, fmt.Errorf("request to the service: %w", err)
	}
	q.Header = map[string]string{keyHeader: from.server.XKey}
	return q, nil
}

// tokenPrefix is the start of every JWT.
const tokenPrefix = "eyJ"

// response is a decoded response.
type response struct {
	*jwt.AuthorizationResponseClaims
	text   string // the JWT
	sealed bool
}

// open decodes a response. The response to an encrypted request may be unencrypted.
func (s *Service) open(from *sender, body string) (r response, err error) {
	if s.XKey != "" && !strings.HasPrefix(body, tokenPrefix) {
		unsealed, err := from.unseal([]byte(body), s.XKey)
		if err != nil {
			return r, refuse("Error decrypting auth callout response on account %q: %v", s.Account, err)
		}
		r.sealed, body = true, string(unsealed)
	}
	r.text = body
	r.AuthorizationResponseClaims, err = jwtread.Response(body, nil)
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
	if err := s.checkSigner(r); err != nil {
		return nil, refuse("%s", capitalised(err))
	}
	if r.Error != "" {
		return nil, refuse("Auth callout service returned an error: %s", r.Error)
	}
	user, err := jwtread.User(r.Jwt, nil)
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

// checkSigner returns an error unless a response is known to come from the service.
func (s *Service) checkSigner(r response) error {
	if r.sealed && !isPostQuantum(r.Issuer) && !s.Rotated {
		return nil
	}
	public, err := s.Signer(r.Issuer, r.IssuerAccount)
	if err != nil {
		return err
	}
	return jwtread.Verify(r.text, public)
}

// capitalised returns the text of an error as it is logged.
func capitalised(err error) string {
	text := err.Error()
	return strings.ToUpper(text[:1]) + text[1:]
}
