// Package ntf starts the program under test for the tests of nats.go. Those tests ask a service for their servers, over
// NATS, and reach it through a package that starts nats-server inside the test. The suite puts this package in that
// one's place. go.mod pins the original in the version that nats.go requires, for the types of the requests.
//
// The environment variable TRELLIS_TEST_BINARY names the program. A server is a process of its own with a configuration file.
// Requests for a super-cluster or MQTT are refused with a reason that begins with "trellis has no".
package ntf
