package system

import (
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/internal/base/panics"
)

// ErrSilent is returned by an endpoint to send no response.
var ErrSilent = errors.New("no answer")

// Endpoint serves one kind of request about the server, such as VARZ.
type Endpoint struct {
	name   string
	decode func(body []byte) (answerFunc, error)
	// slow endpoints run in the background.
	slow bool
}

// answerFunc executes a decoded request.
type answerFunc func() (any, error)

// Name returns the endpoint's name in request subjects.
func (e Endpoint) Name() string { return e.name }

// Answer serves a request that did not arrive as a NATS message.
func (e Endpoint) Answer(body []byte) (any, error) {
	answer, err := e.decode(body)
	if err != nil {
		return nil, err
	}
	return answer()
}

// answerRecovering is Answer, except that a panic fails only the request. Slow endpoints are the ones that change
// state, so for them this holds only while the request is decoded.
func (e Endpoint) answerRecovering(log panics.Logger, body []byte) (any, error) {
	answer, err := recovering(log, func() (answerFunc, error) { return e.decode(body) })
	switch {
	case err != nil:
		return nil, err
	case e.slow:
		return answer()
	}
	return recovering[any](log, answer)
}

func recovering[T any](log panics.Logger, do func() (T, error)) (_ T, err error) {
	defer panics.Recover(log, &err)
	return do()
}

// Slowly returns a copy of the endpoint that runs in the background, so that it does not delay other requests.
func (e Endpoint) Slowly() Endpoint {
	e.slow = true
	return e
}

// About returns an Endpoint that decodes the request's JSON body into options and calls answer. An empty body yields
// zero options. An error from answer is sent to the requester.
func About[O any](name string, answer func(O) (any, error)) Endpoint {
	return Endpoint{name: name, decode: func(body []byte) (answerFunc, error) {
		var o O
		if err := decode(body, &o); err != nil {
			return nil, err
		}
		return func() (any, error) { return answer(o) }, nil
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
