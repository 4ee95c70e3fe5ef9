package sql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
)

const hashColumn = "password_hash"

var knownColumns = []string{hashColumn, "user", "account", "publish", "subscribe"}

// row holds the selected columns by name. NULL is "".
type row map[string]string

// fetch runs the query. It returns nil if there is no row.
func (q *query) fetch(ctx context.Context, db *sql.DB, arguments []any) (found row, hashed bool, err error) {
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
			return nil, false, errors.New("the query returns more than one row")
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, false, err
		}
		found = make(row)
		for i, name := range columns {
			found[name] = values[i].String
		}
	}
	return found, slices.Contains(columns, hashColumn), rows.Err()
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
	switch {
	case !slices.Contains(names, hashColumn) && !q.has(passwordParameter) && !q.has(tokenParameter):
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
	if account, selected := r["account"]; selected {
		errs = append(errs, record.SetAccount(account))
	}
	for _, field := range []string{"publish", "subscribe"} {
		if list, selected := r[field]; selected {
			errs = append(errs, record.SetSubjects(field, []byte(list)))
		}
	}
	return record, errors.Join(errs...)
}
