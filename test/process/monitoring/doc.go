// Package monitoring tests the HTTP monitoring endpoints and the system account's events and services, as listed in
// test/repo/checklist/spec/04-monitoring-system-events.md. The expected fields of each JSON response are in
// shapes_test.go.
package monitoring
