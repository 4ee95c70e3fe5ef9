package http

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/textfile"
)

// decision is the service's own answer. What a proxy could have sent in its place is an error instead.
type decision struct {
	outcome auth.Outcome
	record  *backend.Record // with Accept
	detail  string          // with Reject
}

var (
	knownMembers = slices.Concat([]string{"result", "user", "display_name", "account", "expires"}, backend.JSONFields)
	results      = map[string]auth.Outcome{"allow": auth.Accept, "deny": auth.Reject, "ignore": auth.NotMine}
)

// statusError is a status that decides nothing.
type statusError struct {
	status int
	remark string
}

func (e statusError) Error() string {
	return fmt.Sprintf("the service answers with status %d, %s", e.status, e.remark)
}

// readStatus interprets a response whose status is not 200.
func (a *authenticator) readStatus(response *http.Response) (decision, error) {
	status, retryAfter := response.StatusCode, response.Header.Get("Retry-After")
	switch {
	case status == http.StatusServiceUnavailable && retryAfter != "":
		err := outage.Unavailable(statusError{status, "and asks for fewer requests"})
		return decision{}, outage.Throttled(err, pauseOf(response.Header, a.host.Now()))
	case status == http.StatusTooManyRequests:
		err := statusError{status, "and asks for fewer requests"}
		return decision{}, outage.Throttled(err, pauseOf(response.Header, a.host.Now()))
	case status == http.StatusServiceUnavailable:
		return decision{}, outage.Unavailable(statusError{status, "so it is not available"})
	case status/100 == 3:
		return decision{}, statusError{status, "and no redirect is followed"}
	case a.requireResult:
		return decision{}, statusError{status, "but require_result needs 200"}
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return decision{outcome: auth.Reject, detail: fmt.Sprintf("the service answers with status %d", status)}, nil
	case status == http.StatusNotFound:
		return decision{outcome: auth.NotMine}, nil
	}
	return decision{}, statusError{status, "not 200, 401, 403 or 404"}
}

// pauseOf reads Retry-After, and returns 0 if it cannot. A date counts from the response's own, as clocks may differ.
func pauseOf(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if sent, err := http.ParseTime(header.Get("Date")); err == nil {
		now = sent
	}
	return max(0, until.Sub(now))
}

// readBody interprets the body of a response with status 200.
func (a *authenticator) readBody(body io.Reader) (decision, error) {
	text, err := io.ReadAll(io.LimitReader(body, a.maxResponse+1))
	if err != nil {
		return decision{}, fmt.Errorf("reading the response: %w", err)
	}
	members, err := readMembers(text)
	if int64(len(text)) > a.maxResponse {
		return malformed(members, fmt.Errorf("it exceeds max_response of %d bytes", a.maxResponse))
	}
	if err != nil {
		return decision{}, fmt.Errorf("invalid response: %w", err)
	}
	outcome, err := a.resultOf(members)
	switch {
	case err != nil:
		return decision{}, fmt.Errorf("invalid response: %w", err)
	case outcome == auth.Reject:
		return decision{outcome: outcome, detail: `the service answers "deny"`}, nil
	case outcome == auth.NotMine:
		return decision{outcome: outcome}, nil
	}
	record, err := recordOf(members)
	if err != nil {
		return malformed(members, err)
	}
	if members.Value("result") == nil && record.User == "" { // any service may answer that, such as a health check
		return decision{}, errors.New(`invalid response: it has neither result nor user; to admit a client, add ` +
			`"result": "allow"`)
	}
	return decision{outcome: auth.Accept, record: record}, nil
}

// readMembers returns the members of a body. If its JSON has a fault, such as a NUL, it returns those before the fault.
func readMembers(body []byte) (backend.Members, error) {
	text, err := textfile.DecodeWithNUL(body)
	if err != nil {
		return backend.Members{}, err
	}
	return backend.ReadMembers(text)
}

// malformed rejects a login for a fault in the body, unless no member shows that the body is about a user.
func malformed(members backend.Members, fault error) (decision, error) {
	err := fmt.Errorf("invalid response: %w", fault)
	if !slices.ContainsFunc(members.Names(), func(name string) bool { return slices.Contains(knownMembers, name) }) {
		return decision{}, err
	}
	return decision{outcome: auth.Reject, detail: err.Error()}, nil
}

func (a *authenticator) resultOf(members backend.Members) (auth.Outcome, error) {
	value := members.Value("result")
	switch {
	case value == nil && a.requireResult:
		return 0, errors.New("it has no result, which require_result needs")
	case value == nil:
		return auth.Accept, nil
	}
	var result string
	err := json.Unmarshal(value, &result)
	outcome, known := results[result]
	if err != nil || !known {
		return 0, errors.New(`result must be "allow", "deny" or "ignore"`)
	}
	return outcome, nil
}

func recordOf(members backend.Members) (*backend.Record, error) {
	if err := members.Check(knownMembers...); err != nil {
		return nil, err
	}
	record := new(backend.Record)
	for _, name := range members.Names() {
		if err := setMember(record, name, members.Value(name)); err != nil {
			return nil, err
		}
	}
	return record, nil
}

func setMember(record *backend.Record, name string, value []byte) error {
	switch name {
	case "user":
		var user string
		if json.Unmarshal(value, &user) != nil {
			return errors.New("user must be a string")
		}
		return record.SetUser(user)
	case "account":
		var account string
		if json.Unmarshal(value, &account) != nil {
			return errors.New("account must be a string")
		}
		return record.SetAccount(account)
	case "display_name":
		var displayName string
		if json.Unmarshal(value, &displayName) != nil {
			return errors.New("display_name must be a string")
		}
		return record.SetDisplayName(displayName)
	case "expires":
		expires, valid := backend.ParseSeconds(value)
		if !valid {
			return errors.New("expires must be a number of seconds since 1970; leave it out for never")
		}
		record.Expires = expires
		return nil
	case "result":
		return nil
	}
	return record.SetJSON(name, value)
}
