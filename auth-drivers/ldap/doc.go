// Package ldap authenticates a user name and password by binding to an LDAP directory, and maps the user's groups to
// an account and permissions.
//
// The user's DN comes from a template (direct bind) or from a search (search-then-bind). Each login uses a connection
// of its own, so no bind state is shared. Opening the driver does not contact the directory.
package ldap
