// Package requestinfo describes who has sent a request through a service import.
//
// The service gets that as JSON in a header field, and a latency metric has it for both parties.
package requestinfo
