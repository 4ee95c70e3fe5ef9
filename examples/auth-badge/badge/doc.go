// Package badge is an example authenticator. It accepts the users listed in a file, with their badge number as the
// password, into an account for doors.
package badge
