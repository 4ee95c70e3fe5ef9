// Package certnames lists the names of a client certificate, as web services, queries and scripts get them.
package certnames
