package auth

import (
	"context"
	"errors"
)

// Authorizer decides the subjects in [Subjects.Authorize] when a connection first uses them. The [Authenticator] of a
// driver that declares [Authorizes] must implement it.
//
// Authorize is called concurrently, also about users whom another driver has accepted, and must return when ctx ends.
// An error is an outage: the client waits, and the host asks again.
type Authorizer interface {
	Authorize(ctx context.Context, request *Request) (Decision, error)
}

// AuthorizerOf returns the Authorizer of a driver that declares [Authorizes]. Only that capability tells whether a
// driver authorizes, because the stand-in for a plugin has every method.
func AuthorizerOf(a Authenticator) (Authorizer, error) {
	authorizer, implemented := a.(Authorizer)
	if !implemented {
		return nil, errors.New("the driver declares Authorizes, but has no method Authorize")
	}
	return authorizer, nil
}

// Action is what a client wants to do with a subject.
type Action string

// The actions.
const (
	Publish   Action = "publish"
	Subscribe Action = "subscribe"
)

// Request asks whether a user may use a subject. It has no credentials. A driver must not modify it.
type Request struct {
	Action  Action `json:"action"`
	Subject string `json:"subject"`
	// Wildcard is set if Subject has the token * or >. A yes to a subscription covers every subject that it matches.
	Wildcard bool `json:"wildcard"`
	// Queue is the queue group of a subscription, or the name of an MQTT shared subscription.
	Queue string `json:"queue"`

	// User is empty if the login names no user, as with a shared token.
	User    string   `json:"user"`
	Account string   `json:"account"`
	Tags    []string `json:"tags"`

	// Topic is Subject as an MQTT topic or filter. Like ClientID, it is empty unless the client uses MQTT.
	Topic    string `json:"topic,omitempty"`
	ClientID string `json:"client_id,omitempty"`
}

// Decision is the result of [Authorizer.Authorize].
type Decision struct {
	// Outcome is Accept for yes, Reject for no, and NotMine to ask the next driver. If none decides, the answer is no.
	Outcome Outcome
	// Detail says why, for the log. The client does not get it.
	Detail string
}
