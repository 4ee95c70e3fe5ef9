// Package grants converts the permissions and restrictions of user JWTs to the types of sdk/auth.
package grants
