// Package certnames reads the names of a peer's certificate. [Of] lists them as web services, queries and scripts get
// them. [Index] has the rule by which verify_and_map selects a user, for clients and other servers alike.
package certnames
