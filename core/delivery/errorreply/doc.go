// Package errorreply words the responses that the server sends in place of a responder.
//
// A transform may reject a request, and a request or response may exceed the limits of another server. The requester
// then gets an error in the form that its client library reads.
package errorreply
