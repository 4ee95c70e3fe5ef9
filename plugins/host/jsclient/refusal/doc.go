// Package refusal fails the operations of a nats.go connection that the server has refused.
//
// That library reports a permission violation only to the connection's error handler, so the request that caused it
// would wait for its timeout. This package imports nats.go, so the core must not import it.
package refusal
