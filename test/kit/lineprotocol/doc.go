// Package lineprotocol is a minimal client protocol on internal/core/session. It shows, and its tests check, that a
// protocol gets TLS, authentication, permissions, limits and transforms without the NATS codec.
//
// Each line ends with LF. The client sends "login USER PASSWORD", "sub SUBJECT" and "pub SUBJECT TEXT". The server
// answers each with "ok" or "error CODE", where CODE is a session.Code, and delivers "msg SUBJECT TEXT".
package lineprotocol
