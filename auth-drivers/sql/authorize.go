package sql

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// requestParameters has the value of each parameter of authorize_query.
var requestParameters = map[string]func(*auth.Request) any{
	":action":         func(r *auth.Request) any { return string(r.Action) },
	":subject":        func(r *auth.Request) any { return r.Subject },
	":wildcard":       func(r *auth.Request) any { return r.Wildcard },
	":queue":          func(r *auth.Request) any { return nullIfEmpty(r.Queue) },
	userParameter:     func(r *auth.Request) any { return nullIfEmpty(r.User) },
	":account":        func(r *auth.Request) any { return r.Account },
	":topic":          func(r *auth.Request) any { return nullIfEmpty(r.Topic) },
	clientIDParameter: func(r *auth.Request) any { return nullIfEmpty(r.ClientID) },
	":tags": func(r *auth.Request) any {
		list, _ := json.Marshal(append([]string{}, r.Tags...)) // strings cannot fail
		return string(list)
	},
}

// results has the values that authorize_query may return. SQLite and MySQL have no booleans.
var results = map[string]auth.Outcome{
	"allow": auth.Accept, "true": auth.Accept, "1": auth.Accept,
	"deny": auth.Reject, "false": auth.Reject, "0": auth.Reject,
	"ignore": auth.NotMine,
}

func nullIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

func parseAuthorizeQuery(text string, d *dialect) (*query, error) {
	q, err := translate(text, d, slices.Sorted(maps.Keys(requestParameters)))
	if err == nil && len(q.parameters) == 0 {
		return nil, errors.New("it must contain a parameter such as :user or :subject, without quotes")
	}
	return q, err
}

// QuestionLimit returns the number of questions that run at once, so that the server queues the others.
func (a *authenticator) QuestionLimit() int { return cap(a.questions) }

// Authorize runs authorize_query.
func (a *authenticator) Authorize(ctx context.Context, request *auth.Request) (auth.Decision, error) {
	if a.authorizeQuery == nil {
		return auth.Decision{Outcome: auth.NotMine}, nil
	}
	if err := wait.Take(ctx, a.questions); err != nil {
		return auth.Decision{}, err
	}
	defer func() { <-a.questions }()
	var arguments []any
	for _, name := range a.authorizeQuery.parameters {
		arguments = append(arguments, requestParameters[name](request))
	}
	var decision auth.Decision
	err := a.run(ctx, func(db querier) (err error) {
		decision, err = a.authorizeQuery.decide(ctx, db, arguments)
		return err
	})
	switch {
	case err == nil:
		return decision, nil
	case isUnfitArgument(err, arguments), isDataException(err): // a later entry must not allow what this might deny
		return auth.Decision{Outcome: auth.Reject, Detail: backend.RedactText(err.Error(), new(auth.Attempt))}, nil
	}
	return auth.Decision{}, backend.Redact(err, new(auth.Attempt))
}

// isDataException reports whether PostgreSQL has failed on a value, as when the query casts a token of the subject to
// a number. The same question would fail again.
func isDataException(err error) bool {
	failure, isPostgres := errors.AsType[*pgconn.PgError](err)
	return isPostgres && strings.HasPrefix(failure.Code, "22")
}

// decide runs the query. A row that denies wins over one that allows, and no row means "not mine".
func (q *query) decide(ctx context.Context, db querier, arguments []any) (auth.Decision, error) {
	rows, err := db.QueryContext(ctx, q.text, arguments...)
	if err != nil {
		return auth.Decision{}, err
	}
	defer rows.Close()
	var decision auth.Decision
	for rows.Next() {
		var value sql.NullString
		if err := rows.Scan(&value); err != nil {
			return auth.Decision{}, fmt.Errorf("authorize_query must return one column: %w", err)
		}
		switch outcome, known := results[strings.TrimSpace(value.String)]; { // a CHAR column pads its values
		case !known:
			const detail = "authorize_query must return true, false, 1, 0, 'allow', 'deny' or 'ignore'"
			return auth.Decision{Outcome: auth.Reject, Detail: detail}, nil
		case outcome == auth.Reject:
			return auth.Decision{Outcome: auth.Reject}, nil
		case outcome == auth.Accept:
			decision.Outcome = auth.Accept
		}
	}
	return decision, finish(rows)
}
