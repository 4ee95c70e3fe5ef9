package sql

import (
	"cmp"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// credentials is a PostgreSQL connection string with the files that it names. It is safe for concurrent use.
type credentials struct {
	source
	files *reread.Source[*pgx.ConnConfig]
}

// passwordNote is the key of an acceptedPassword, which so outlasts a reload.
type passwordNote struct{}

type acceptedPassword struct{ dsn, password string }

func readCredentials(from source) (*credentials, error) {
	var password string
	files, err := reread.Open(func() (*pgx.ConnConfig, error) {
		config, err := pgdsn.Parse(from.dsn)
		if err != nil {
			return nil, err
		}
		password = cmp.Or(config.Password, password) // pgx takes a passfile that it cannot read for an empty one
		config.Password = password
		// This mode binds parameters, and keeps nothing that a pooler would lose.
		config.DefaultQueryExecMode = pgx.QueryExecModeExec
		config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "trellis")
		return config, nil
	})
	if err != nil {
		return nil, err
	}
	return &credentials{from, files}, nil
}

// use calls connect with the files as they are now. A passfile that is cut off looks like a complete one, so if the
// database refuses the connection, use tries the password that it accepted last.
func (c *credentials) use(connect func(*pgx.ConnConfig) error) error {
	return c.files.Use(func(config *pgx.ConnConfig) error {
		err := connect(config)
		if err == nil {
			c.notes.Store(passwordNote{}, acceptedPassword{c.dsn, config.Password})
			return nil
		}
		note, _ := c.notes.Load(passwordNote{})
		accepted, _ := note.(acceptedPassword)
		hasOther := accepted.dsn == c.dsn && accepted.password != config.Password
		if !hasOther || !errors.As(err, new(*pgconn.PgError)) {
			return err
		}
		earlier := config.Copy()
		earlier.Password = accepted.password
		if connect(earlier) == nil {
			return nil
		}
		return err
	})
}
