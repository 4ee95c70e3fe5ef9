package http

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/sdk/auth"
)

// Authorize posts a request to authorize_url.
func (a *authenticator) Authorize(ctx context.Context, request *auth.Request) (auth.Decision, error) {
	if a.authorizeURL == "" {
		return auth.Decision{Outcome: auth.NotMine}, nil
	}
	d, err := a.askAbout(ctx, *request)
	if err != nil {
		return auth.Decision{}, backend.Redact(err, new(auth.Attempt), a.secret)
	}
	return auth.Decision{Outcome: d.outcome, Detail: backend.RedactText(d.detail, new(auth.Attempt), a.secret)}, nil
}

func (a *authenticator) askAbout(ctx context.Context, request auth.Request) (decision, error) {
	if request.Tags == nil {
		request.Tags = []string{} // JSON would have null
	}
	response, err := a.post(ctx, a.authorizeURL, request, false)
	if err != nil {
		return decision{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, a.maxResponse+1))
	switch {
	case response.StatusCode == http.StatusNotFound: // a wrong path or a proxy must not end every subscription
		return decision{}, statusError{response.StatusCode, "so check authorize_url"}
	case response.StatusCode != http.StatusOK:
		return a.readStatus(response)
	case err != nil:
		return decision{}, fmt.Errorf("reading the response: %w", err)
	case int64(len(text)) > a.maxResponse:
		return decision{}, fmt.Errorf("the response exceeds max_response of %d bytes", a.maxResponse)
	}
	d, err := a.readDecision(text)
	if err != nil {
		return decision{}, fmt.Errorf("invalid response: %w", err)
	}
	return d, nil
}

// readDecision interprets the body of a response with status 200. Unlike that for a login, it must have a result.
func (a *authenticator) readDecision(text []byte) (decision, error) {
	members, err := readMembers(text)
	if err != nil {
		return decision{}, err
	}
	if members.Value("result") == nil {
		return decision{}, errors.New(`it needs a result: "allow", "deny" or "ignore"`)
	}
	outcome, err := a.resultOf(members)
	if err != nil || outcome != auth.Accept {
		return decision{outcome: outcome}, err
	}
	if err := members.Check("result"); err != nil { // it may have been meant as a restriction
		return malformed(members, err)
	}
	return decision{outcome: auth.Accept}, nil
}
