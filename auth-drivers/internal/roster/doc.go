// Package roster is the option "users" that the drivers userpass and tlsmap share: named users with passwords and
// permissions. userpass finds them by name, and tlsmap by certificate.
package roster
