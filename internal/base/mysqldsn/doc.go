// Package mysqldsn parses MySQL connection strings for the store and the authenticator, with errors that show no
// password.
package mysqldsn
