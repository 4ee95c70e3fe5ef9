package sql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
)

const (
	hashColumn    = "password_hash"
	expiresColumn = "expires"
)

var knownColumns = slices.Concat([]string{hashColumn, "user", "display_name", "account", expiresColumn},
	backend.JSONFields)

var (
	errSeveralRows    = errors.New("the query returns more than one row")
	errSeveralResults = errors.New("the query returns rows in more than one result")
)

// querier is a pool or one of its connections.
type querier interface {
	QueryContext(ctx context.Context, query string, arguments ...any) (*sql.Rows, error)
}

// row holds the selected columns by name. NULL is "", but an expiry of NULL is left out.
type row map[string]string

// fetch runs the query. It returns nil if there is no row.
func (q *query) fetch(ctx context.Context, db querier, arguments []any) (found row, hashed bool, err error) {
	rows, err := db.QueryContext(ctx, q.text, arguments...)
	if err != nil {
		return nil, false, err
	}
	defer rows.Close()
	columns, err := q.columns(rows)
	if err != nil {
		return nil, false, err
	}
	values, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if found != nil {
			return nil, false, errSeveralRows
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, false, err
		}
		found = make(row)
		for i, name := range columns {
			if values[i].Valid || name != expiresColumn {
				found[name] = values[i].String
			}
		}
	}
	return found, slices.Contains(columns, hashColumn), finish(rows)
}

// finish reads the further results of a procedure whose first one has been read. An error may follow them, and so may
// a row that contradicts the first.
func finish(rows *sql.Rows) error {
	for rows.Err() == nil && rows.NextResultSet() {
		if rows.Next() {
			return errSeveralResults
		}
	}
	return rows.Err()
}

// columns returns the names of a result's columns. An unknown one may have been meant as a restriction.
func (q *query) columns(rows *sql.Rows) ([]string, error) {
	selected, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range selected {
		name = strings.ToLower(name)
		if !slices.Contains(knownColumns, name) {
			return nil, fmt.Errorf("the query returns the column %q: name it with AS as one of %s",
				name, strings.Join(knownColumns, ", "))
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("the query returns the column %q twice", name)
		}
		names = append(names, name)
	}
	checksSecret := slices.Contains(names, hashColumn) || q.has(passwordParameter) || q.has(tokenParameter)
	switch {
	case !checksSecret && !q.needsCertificate():
		return nil, errors.New("the query checks no secret: select password_hash, or use :password or :token")
	case !slices.Contains(names, "user") && !q.has(userParameter):
		return nil, errors.New("a query without :user must return the column user")
	}
	return names, nil
}

// record returns the user that r describes.
func (r row) record() (*backend.Record, error) {
	record := new(backend.Record)
	var errs []error
	if user, selected := r["user"]; selected {
		errs = append(errs, record.SetUser(user))
	}
	errs = append(errs, record.SetDisplayName(r["display_name"]))
	if account, selected := r["account"]; selected {
		errs = append(errs, record.SetAccount(account))
	}
	for _, field := range backend.JSONFields {
		if text, selected := r[field]; selected {
			errs = append(errs, record.SetJSON(field, []byte(text)))
		}
	}
	if text, selected := r[expiresColumn]; selected {
		expires, err := parseExpiry(text)
		record.Expires = expires
		errs = append(errs, err)
	}
	return record, errors.Join(errs...)
}

// timeLayouts are the forms in which databases return a time, once a space has replaced the T.
var timeLayouts = []string{time.DateTime + "Z07:00", time.DateTime + "Z07", time.DateTime, time.DateOnly}

// parseExpiry returns the zero time for never. A time without a zone is in UTC.
func parseExpiry(text string) (time.Time, error) {
	if strings.EqualFold(text, "infinity") {
		return time.Time{}, nil
	}
	if expires, valid := backend.ParseSeconds([]byte(text)); valid {
		return expires, nil
	}
	for _, layout := range timeLayouts {
		expires, err := time.Parse(layout, strings.Replace(text, "T", " ", 1))
		if err == nil && expires.Unix() > 0 {
			return expires, nil
		}
	}
	return time.Time{}, errors.New("expires must be a time after 1970, the seconds since 1970, or NULL for never")
}
