// Package pgdsn parses PostgreSQL connection strings for the store and the authenticator, and tells the listed hosts
// apart.
//
// pgx sends each parameter that it does not know to the server, which then refuses the connection. That includes some
// of libpq's own, such as keepalives. [Parse] applies those, or refuses them with the reason.
package pgdsn
