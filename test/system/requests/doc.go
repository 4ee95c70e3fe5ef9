// Package requests checks that no request stops a server.
//
// Each kind of request has a valid body. The test replaces each part of it, and each further field of its type, with
// null, an empty value and extreme values. It sends these mutations to one server and to a cluster, and uses whatever
// they create. The servers must respond, recover from no panic, and serve the same streams after a restart.
//
// The default size sends a sample, which RAPID_SEED selects. The full size sends every mutation. If a server ends the
// process, run the test with -v: the last subtest names the mutation.
//
// A new kind of request needs an entry in one of the families.
package requests
