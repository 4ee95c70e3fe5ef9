package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// A jwtUser logs in with a user JWT and its signature of the nonce.
type jwtUser struct {
	token string
	key   nkeys.KeyPair
}

// newJWTUser signs a new user. A bearer needs no signature.
func newJWTUser(account nkeys.KeyPair, isBearer bool) (*jwtUser, error) {
	key, public, err := newKey(nkeys.PrefixByteUser)
	if err != nil {
		return nil, err
	}
	claims := jwt.NewUserClaims(public)
	claims.BearerToken = isBearer
	token, err := claims.Encode(account)
	return &jwtUser{token, key}, err
}

func newKey(role nkeys.PrefixByte) (pair nkeys.KeyPair, public string, err error) {
	pair, err = nkeys.CreatePair(role)
	if err != nil {
		return nil, "", err
	}
	public, err = pair.PublicKey()
	return pair, public, err
}

// sign reads the greeting of a new connection, and returns the signature of its nonce.
func (u *jwtUser) sign(c rawConn) (string, error) {
	var greeting string
	for buf := make([]byte, 4<<10); !strings.HasSuffix(greeting, "\n"); {
		n, err := c.read(buf)
		if err != nil {
			return "", err
		}
		greeting += string(buf[:n])
	}
	var info struct{ Nonce string }
	if err := json.Unmarshal([]byte(strings.TrimPrefix(greeting, "INFO ")), &info); err != nil {
		return "", err
	}
	signature, err := u.key.Sign([]byte(info.Nonce))
	return base64.RawURLEncoding.EncodeToString(signature), err
}

// prepareOperator puts a program into operator mode, with Ed25519 keys and one account.
func (b *loginBackend) prepareOperator(p *program) error {
	operator, operatorKey, err := newKey(nkeys.PrefixByteOperator)
	if err != nil {
		return err
	}
	account, accountKey, err := newKey(nkeys.PrefixByteAccount)
	if err != nil {
		return err
	}
	operatorJWT, err := jwt.NewOperatorClaims(operatorKey).Encode(operator)
	if err != nil {
		return err
	}
	accountJWT, err := jwt.NewAccountClaims(accountKey).Encode(operator)
	if err != nil {
		return err
	}
	probe, err := newJWTUser(account, true) // for the check that the server is ready, which sends no credentials
	if err != nil {
		return err
	}
	b.issuer = account
	p.open = true
	p.more = fmt.Appendf(nil, "operator: %s\nresolver: MEMORY\nresolver_preload { %s: %s }\ndefault_sentinel: %s\n",
		operatorJWT, accountKey, accountJWT, probe.token)
	return nil
}

// startJWTUsers lets the clients log in.
func (b *loginBackend) startJWTUsers(ctx context.Context, l *load) error {
	for range loginClients {
		addr := l.addr
		var err error
		addr.jwtUser, err = newJWTUser(b.issuer, false)
		if err != nil {
			return err
		}
		if err := awaitLogin(ctx, addr); err != nil {
			return err
		}
		if err := l.addCounted(startConnector(addr), nil); err != nil {
			return err
		}
	}
	return nil
}
