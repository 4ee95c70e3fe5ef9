// Package ntf starts the program under test for the tests of nats.go. Those tests ask a service for their servers, over NATS, and reach it through
// a module that starts nats-server inside the test; this module takes that one's place, with the same import path, and starts trellis instead.
//
// The environment variable TRELLIS_TEST_BINARY names the program. A server is a process of its own with a configuration file.
// Requests for a super-cluster or MQTT are refused with a reason that begins with "trellis has no".
package ntf
