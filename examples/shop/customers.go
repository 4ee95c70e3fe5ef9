package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	_ "modernc.org/sqlite"
)

// customers owns the table in which the broker looks up tokens.
type customers struct {
	db      *sql.DB
	brokers brokers
}

func openDatabase(ctx context.Context, file string) (*sql.DB, error) {
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(5000)")
	if err != nil {
		return nil, err
	}
	_, err = db.ExecContext(ctx,
		"CREATE TABLE IF NOT EXISTS sessions (token TEXT PRIMARY KEY, user TEXT NOT NULL, account TEXT NOT NULL)")
	if err != nil {
		db.Close()
		return nil, fmt.Errorf("opening %s: %w", file, err)
	}
	return db, nil
}

// add returns the token of a new customer. Her account's name is random, because the streams of a removed customer
// stay, and a second customer of the same name must not inherit them.
func (c *customers) add(ctx context.Context, name string) (token string, err error) {
	token, account := rand.Text(), "c-"+strings.ToLower(rand.Text())
	_, err = c.db.ExecContext(ctx, "INSERT INTO sessions (token, user, account) VALUES (?, ?, ?)", token, name, account)
	if err != nil {
		return "", err
	}
	if err := c.createNews(ctx, token); err != nil {
		return "", errors.Join(err, c.remove(context.WithoutCancel(ctx), token))
	}
	return token, nil
}

// createNews creates the stream that a customer's page reads, in her account.
func (c *customers) createNews(ctx context.Context, token string) error {
	js, err := c.brokers.connect(nats.Token(token))
	if err != nil {
		return err
	}
	defer js.Conn().Close()
	return retry(ctx, func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{
			Name: "NEWS", Subjects: []string{"news.>"}, MaxMsgs: 1000, Replicas: c.brokers.replicas(),
		})
		return err
	})
}

// name returns sql.ErrNoRows for an unknown token.
func (c *customers) name(ctx context.Context, token string) (name string, err error) {
	err = c.db.QueryRowContext(ctx, "SELECT user FROM sessions WHERE token = ?", token).Scan(&name)
	return name, err
}

func (c *customers) remove(ctx context.Context, token string) error {
	_, err := c.db.ExecContext(ctx, "DELETE FROM sessions WHERE token = ?", token)
	return err
}
