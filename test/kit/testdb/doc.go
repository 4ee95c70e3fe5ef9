// Package testdb starts PostgreSQL and MariaDB for the extended tests. Other runs do not use these servers even if
// they are installed, so that go test does the same work on every machine.
package testdb
