package sql

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

var (
	databaseOption = option.Text("database").Required().
			Doc("Kind of database: sqlite, postgres or mysql.").
			Check(func(n *option.Node, name string) {
			if dialects[name] == nil {
				n.Errorf("database must be sqlite, postgres or mysql")
			}
		})
	dsnOption = option.Text("dsn").Required().Secret().
			Doc("Connection string, or the path of the SQLite file.").
			Check(func(n *option.Node, dsn string) {
			if strings.TrimSpace(dsn) == "" {
				n.Errorf("dsn must not be empty")
			}
		})
	queryOption = option.Text("query").
			Doc("Query for one user, with the parameters :user, :password or :token; required without authorize_query.")
	authorizeQueryOption = option.Text("authorize_query").
				Doc("Query that decides a subject of a list authorize, with parameters such as :user and :subject.")
	maxConnectionsOption = option.Number("max_connections").Default(8).
				Doc("Maximum connections to the database.").
				Check(func(n *option.Node, limit int64) {
			if limit < 1 || limit > 10000 {
				n.Errorf("max_connections must be between 1 and 10000")
			}
		})

	table = option.NewTable(databaseOption, dsnOption, queryOption, authorizeQueryOption, maxConnectionsOption).
		Preflight(preflight).Check(checkQueries)
)

func checkQueries(n *option.Node, s *option.Settings) {
	if !s.Has("query") && !s.Has("authorize_query") {
		n.Errorf(`"query" is required, or "authorize_query" for an entry that only authorizes`)
	}
	if _, err := queryOf(s); err != nil {
		n.Report().Errorf(s.PosOf("query"), "query: %v", err)
	}
	if _, err := authorizeQueryOf(s); err != nil {
		n.Report().Errorf(s.PosOf("authorize_query"), "authorize_query: %v", err)
	}
}

// queryOf returns nil if the option is not set, and so does authorizeQueryOf.
func queryOf(s *option.Settings) (*query, error) {
	if !s.Has("query") {
		return nil, nil
	}
	return parseQuery(queryOption.Get(s), dialects[databaseOption.Get(s)])
}

func authorizeQueryOf(s *option.Settings) (*query, error) {
	if !s.Has("authorize_query") {
		return nil, nil
	}
	return parseAuthorizeQuery(authorizeQueryOption.Get(s), dialects[databaseOption.Get(s)])
}
