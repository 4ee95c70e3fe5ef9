// Package token authenticates clients by one shared token.
//
// A token that does not match is left to the rest of the chain: an MQTT client's password is also offered as a token,
// and another driver may accept it. The host opens it for the token in the authorization block, or with its own
// settings in an auth chain.
package token
