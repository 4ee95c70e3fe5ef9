package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
)

// A lookUp finds the user of a login.
type lookUp func(jwt.ConnectOptions) (userRecord, error)

func askWebService(url string) lookUp {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: loginClients, DisableCompression: true}}
	return func(o jwt.ConnectOptions) (found userRecord, err error) {
		body, err := json.Marshal(map[string]string{"user": o.Username, "password": o.Password})
		if err != nil {
			return found, err
		}
		response, err := client.Post(url, "application/json", bytes.NewReader(body))
		if err != nil {
			return found, err
		}
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
		if err == nil {
			err = json.Unmarshal(body, &found)
		}
		return found, err
	}
}

func readBucket(bucket nats.KeyValue) lookUp {
	return func(o jwt.ConnectOptions) (found userRecord, err error) {
		entry, err := bucket.Get(tokenKey(o.Token))
		if err == nil {
			err = json.Unmarshal(entry.Value(), &found)
		}
		return recordOf(found.User), err
	}
}

// serveCallout answers auth callout requests, all at the same time.
func (b *loginBackend) serveCallout(addr address, find lookUp) error {
	nc, err := b.connect(addr, importerUser)
	for i := 0; i < loginClients && err == nil; i++ {
		_, err = nc.QueueSubscribe("$SYS.REQ.USER.AUTH", "workers", func(m *nats.Msg) {
			response, _ := b.authorize(string(m.Data), find) // an empty response fails the login, and the measurement
			_ = m.Respond([]byte(response))
		})
	}
	if err != nil {
		return fmt.Errorf("auth callout service: %w", err)
	}
	return nc.Flush()
}

func (b *loginBackend) authorize(encoded string, find lookUp) (string, error) {
	request, err := jwt.DecodeAuthorizationRequestClaims(encoded)
	if err != nil {
		return "", err
	}
	found, err := find(request.ConnectOptions)
	if err != nil {
		return "", err
	}
	user := jwt.NewUserClaims(request.UserNkey)
	user.Name = found.User
	user.Audience = found.Account
	user.Pub.Allow = found.Publish
	user.Sub.Allow = found.Subscribe
	response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	response.Audience = request.Server.ID
	response.Jwt, err = user.Encode(b.issuer)
	if err != nil {
		return "", err
	}
	return response.Encode(b.issuer)
}
