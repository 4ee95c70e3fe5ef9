// Package grants converts the permissions and restrictions of user JWTs to the types of sdk/auth. It also has the
// rules on signatures that the drivers with nkeys share.
package grants
