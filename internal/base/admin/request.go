package admin

import "context"

// Request is a verb with the types of its JSON bodies: Q of the request, and R of the response.
type Request[Q, R any] struct{ Verb }

// Define gives a verb its types.
func Define[Q, R any](v Verb) Request[Q, R] { return Request[Q, R]{v} }

// WithResponse returns r with another type of response: one that has fewer fields, stays encoded, or depends on the
// request.
func WithResponse[Other, Q, R any](r Request[Q, R]) Request[Q, Other] {
	return Define[Q, Other](r.Verb)
}

// Serve returns the arguments of system.About for an endpoint that calls answer.
func (r Request[Q, R]) Serve(answer func(Q) (R, error)) (name string, untyped func(Q) (any, error)) {
	return r.name, func(q Q) (any, error) { return answer(q) }
}

// Conn is a connection to a server.
type Conn interface {
	// Ask sends a request and decodes the data of its response.
	Ask(ctx context.Context, verb string, request, data any) error
}

// ServerError is the error in a server's response.
type ServerError string

// Error returns the server's text.
func (e ServerError) Error() string { return string(e) }

// Ask sends the request and returns the response.
func (r Request[Q, R]) Ask(ctx context.Context, conn Conn, q Q) (R, error) {
	var response R
	err := conn.Ask(ctx, r.name, q, &response)
	return response, err
}

// NotServedError means that a server has not responded to a client's request, which the admin socket may serve.
type NotServedError string

func (e NotServedError) Error() string { return string(e) }
