// Package http authenticates clients by posting their credentials to a web service.
//
// Only the statuses 200, 401, 403 and 404 are verdicts. A response is read strictly, because a member that is misspelt,
// repeated or null may have been meant as a restriction. Opening the driver does not contact the service.
//
// It speaks HTTP/1.1, where a call that times out closes its connection. HTTP/2 would go on using a dead one.
package http
