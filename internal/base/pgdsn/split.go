package pgdsn

import (
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// SplitHosts returns a configuration for each listed host. With sslmode=prefer, a host keeps its second attempt.
func SplitHosts(all *pgx.ConnConfig) (configs []*pgx.ConnConfig) {
	for _, server := range serversOf(&all.Config) {
		isListed := func(c *pgx.ConnConfig) bool { return c.Host == server.Host && c.Port == server.Port }
		if slices.ContainsFunc(configs, isListed) {
			continue
		}
		// The attempts must come from the copy: pgx finds the client certificate by the address of a TLS configuration.
		config := all.Copy()
		attempts := slices.DeleteFunc(serversOf(&config.Config), func(other *pgconn.FallbackConfig) bool {
			return other.Host != server.Host || other.Port != server.Port
		})
		config.Host = server.Host
		config.Port = server.Port
		config.TLSConfig = attempts[0].TLSConfig
		config.Fallbacks = attempts[1:]
		configs = append(configs, config)
	}
	return configs
}
