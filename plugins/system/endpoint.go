package system

import (
	"encoding/json"
	"errors"
)

// ErrSilent is returned by an endpoint to send no response.
var ErrSilent = errors.New("no answer")

// Endpoint serves one kind of request about the server, such as VARZ.
type Endpoint struct {
	name   string
	answer func(body []byte) (any, error)
	// slow endpoints run in the background.
	slow bool
}

// Name returns the endpoint's name in request subjects.
func (e Endpoint) Name() string { return e.name }

// Answer serves a request that did not arrive as a NATS message.
func (e Endpoint) Answer(body []byte) (any, error) { return e.answer(body) }

// Slowly returns a copy of the endpoint that runs in the background, so that it does not delay other requests.
func (e Endpoint) Slowly() Endpoint {
	e.slow = true
	return e
}

// About returns an Endpoint that decodes the request's JSON body into options and calls answer. An empty body yields
// zero options. An error from answer is sent to the requester.
func About[O any](name string, answer func(O) (any, error)) Endpoint {
	return Endpoint{name: name, answer: func(body []byte) (any, error) {
		var o O
		if err := decode(body, &o); err != nil {
			return nil, err
		}
		return answer(o)
	}}
}

// AccountEndpoint serves one kind of request about an account, such as INFO.
type AccountEndpoint struct {
	name   string
	answer func(account string, body []byte) (any, error)
}

// AboutAccount is like [About], but also passes the account's name to answer.
func AboutAccount[O any](name string, answer func(account string, o O) (any, error)) AccountEndpoint {
	return AccountEndpoint{name, func(account string, body []byte) (any, error) {
		var o O
		if err := decode(body, &o); err != nil {
			return nil, err
		}
		return answer(account, o)
	}}
}

// apiError is the error object of a response.
type apiError struct {
	Code        int    `json:"code"`
	Description string `json:"description"`
}

// Error implements error.
func (f *apiError) Error() string { return f.Description }

// The codes of apiError.
const (
	badRequest    = 400
	internalError = 500
)

// decode parses a JSON body into options. An empty body leaves them unchanged.
func decode(body []byte, options any) error {
	if len(body) == 0 {
		return nil
	}
	if err := json.Unmarshal(body, options); err != nil {
		return &apiError{badRequest, err.Error()}
	}
	return nil
}
