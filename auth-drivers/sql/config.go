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
	queryOption = option.Text("query").Required().
			Doc("Query for one user, with the parameters :user, :password or :token.")
	maxConnectionsOption = option.Number("max_connections").Default(8).
				Doc("Maximum connections to the database.").
				Check(func(n *option.Node, limit int64) {
			if limit < 1 || limit > 10000 {
				n.Errorf("max_connections must be between 1 and 10000")
			}
		})

	table = option.NewTable(databaseOption, dsnOption, queryOption, maxConnectionsOption).Preflight(preflight).
		Check(func(n *option.Node, s *option.Settings) {
			if _, err := queryOf(s); err != nil {
				n.Report().Errorf(s.PosOf("query"), "query: %v", err)
			}
		})
)

func queryOf(s *option.Settings) (*query, error) {
	return parseQuery(queryOption.Get(s), dialects[databaseOption.Get(s)])
}
