package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"strings"

	_ "modernc.org/sqlite"
)

// customers owns the table in which the broker looks up tokens.
type customers struct{ db *sql.DB }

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
	return token, nil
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
