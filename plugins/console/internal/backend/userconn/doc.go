// Package userconn is the NATS connection of one console session.
//
// It adds one thing to nats.go: a refusal by the server, which that library reports only asynchronously, fails the
// request, publish or subscription that caused it. So a restricted user gets the cause at once instead of a timeout.
package userconn
