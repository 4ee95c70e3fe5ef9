package authtest

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// RequestCase is a request to an [auth.Authorizer], and its expected decision.
type RequestCase struct {
	Name    string
	Request auth.Request
	Outcome auth.Outcome
	// Fails is set when the driver should return an error.
	Fails bool
}

func (s *Suite) runRequests(t *testing.T) {
	d := s.Driver.Describe()
	alwaysAuthorizes := d.Capabilities&auth.Authorizes != 0 && d.AuthorizesWith == ""
	if len(s.Requests) == 0 && !alwaysAuthorizes {
		return
	}
	t.Run("has requests", s.checkRequestCoverage)
	for _, c := range s.Requests {
		t.Run(c.Name, func(t *testing.T) { s.failures.Report(t, c.Name, c.mismatches(s.openAuthorizer(t))) })
	}
	t.Run("authorizes for many", s.checkConcurrentRequests)
	t.Run("stops authorizing when the context ends", s.checkRequestCancellation)
}

func (s *Suite) openAuthorizer(t *testing.T) auth.Authorizer {
	t.Helper()
	a, _ := s.openDriver(t)
	authorizer, err := auth.AuthorizerOf(a)
	if err != nil || s.Driver.Describe().Capabilities&auth.Authorizes == 0 {
		t.Fatal(`a driver needs both the capability "authorizes" and the method to answer requests`)
	}
	return authorizer
}

func (s *Suite) checkRequestCoverage(t *testing.T) {
	seen := make(map[auth.Outcome]bool)
	for _, c := range s.Requests {
		if !c.Fails {
			seen[c.Outcome] = true
		}
	}
	if len(seen) < 2 {
		t.Error("the driver authorizes: want at least two requests with different outcomes")
	}
}

// mismatches asks the driver, and lists the ways in which it differs from the case or violates the contract.
func (c *RequestCase) mismatches(a auth.Authorizer) []string {
	request := c.Request
	request.Tags = slices.Clone(request.Tags)
	switch decision, err := a.Authorize(context.Background(), &request); {
	case !reflect.DeepEqual(request, c.Request):
		return []string{"the driver has modified the request"}
	case err != nil && !c.Fails:
		return []string{"error: " + err.Error()}
	case err == nil && c.Fails:
		return []string{"no error"}
	case err == nil && decision.Outcome != c.Outcome && decision.Detail != "":
		return []string{decision.Outcome.String() + " (" + decision.Detail + "), want " + c.Outcome.String()}
	case err == nil && decision.Outcome != c.Outcome:
		return []string{decision.Outcome.String() + ", want " + c.Outcome.String()}
	}
	return nil
}

// checkConcurrentRequests also shows that a repeated request gets the same answer, as a re-check needs.
func (s *Suite) checkConcurrentRequests(t *testing.T) {
	a := s.openAuthorizer(t)
	cases := slices.Repeat(s.Requests, 4)
	mismatches := make([][]string, len(cases))
	var calls sync.WaitGroup
	for i, c := range cases {
		calls.Go(func() { mismatches[i] = c.mismatches(a) })
	}
	calls.Wait()
	for i, c := range cases {
		s.failures.Report(t, c.Name, mismatches[i])
	}
}

func (s *Suite) checkRequestCancellation(t *testing.T) {
	a := s.openAuthorizer(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range s.Requests {
		decidesWrongly := make(chan bool, 1)
		go func() {
			decision, err := a.Authorize(ctx, &c.Request)
			decidesWrongly <- err == nil && decision.Outcome != c.Outcome
		}()
		select {
		case wrong := <-decidesWrongly:
			if wrong {
				s.failures.Report(t, c.Name, []string{"without time to decide, it must return an error"})
			}
		case <-time.After(time.Minute):
			t.Fatalf("%s: Authorize does not return", c.Name)
		}
	}
}

// withAllowLists returns permissions as the plugin protocols pass them on: another list that restricts implies Allow.
func withAllowLists(p *auth.Permissions) *auth.Permissions {
	if p == nil {
		return nil
	}
	explicit := p.WithClosedLists()
	if len(p.Rights) == 0 {
		explicit.Rights = nil
	}
	for _, s := range []*auth.Subjects{&explicit.Publish, &explicit.Subscribe} {
		if s.Allow == nil && s.Restricts() {
			s.Allow = []string{}
		}
	}
	return &explicit
}
