// Package httpclient has the HTTP transport of the drivers and modules that call another service.
//
// It adds two things to that of net/http. Each new connection uses the TLS files as they are at that moment. And after
// a request has timed out, the idle connections are closed: if a firewall has forgotten them, each would otherwise
// fail a request of its own.
package httpclient
