// Package resident trims the resident set of the process after its start.
package resident
