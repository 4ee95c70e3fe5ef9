// Package version reads versions such as 2.10.1, of servers and of releases.
package version
