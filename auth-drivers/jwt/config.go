package jwt

import (
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
)

// The values of the resolver's option "type".
const (
	memoryResolver = "memory"
	urlResolver    = "url"
	fullResolver   = "full"
	cacheResolver  = "cache"
)

// defaultTimeout limits a lookup.
const defaultTimeout = 1900 * time.Millisecond

var (
	operatorOption = option.TextOrList("operator").
			Doc("Operator JWTs, as files or inline.")
	trustedOption = option.TextOrList("trusted_keys").
			Doc("Public keys of operators, instead of their JWTs.").
			Check(eachKey("public operator key", nkeys.IsValidPublicOperatorKey))
	systemOption = option.Text("system_account").
			Doc("Public key of the system account; its users can connect before its JWT is known.")
	resolverOption = option.Block("resolver", resolverTable).
			Doc("Account resolver; default: the preloaded JWTs.")
	preloadOption = option.TextMap("preload").
			Doc("Account JWTs by public account key.")
	pinnedOption = option.TextOrList("pinned_accounts").
			Doc("Accept only users of these accounts and the system account; default: all.").
			Check(eachKey("account ID", nkeys.IsValidAccountID))
	sentinelOption = option.Text("default_sentinel").
			Doc("User JWT for clients that send none.")
	algorithmsOption = grants.AlgorithmsOption()

	table = option.NewTable(operatorOption, trustedOption, systemOption, resolverOption, preloadOption, pinnedOption,
		sentinelOption, algorithmsOption).Preflight(preflight)
)

var (
	typeOption = option.Text("type").Required().
			Doc("memory, url, full or cache.").
			Check(func(n *option.Node, kind string) {
			switch kind {
			case memoryResolver, urlResolver, fullResolver, cacheResolver:
			default:
				n.Errorf("unknown resolver type %q", kind)
			}
		})
	urlOption     = option.Text("url").ShowAs(redact.URL).Doc("URL that account keys are appended to; url only.")
	tlsOption     = option.Block("tls", tlsTable).Doc("TLS settings for the URL; url only.")
	dirOption     = option.Text("dir").Doc("Directory of the JWTs; full and cache only.")
	limitOption   = option.Number("limit").Doc("Maximum number of stored JWTs; full and cache only.")
	ttlOption     = option.Duration("ttl").Doc("Time since the last use after which a JWT is dropped; cache only.")
	timeoutOption = option.Duration("timeout").Default(defaultTimeout).
			Doc("Timeout of a lookup.")
	deleteOption = option.Switch("allow_delete").Doc("Accounts may be deleted by a signed request; full only.")
	hardOption   = option.Switch("hard_delete").Doc("Deleted files are removed, not renamed; full only.")

	resolverTable = option.NewTable(typeOption, urlOption, tlsOption, dirOption, limitOption, ttlOption, timeoutOption,
		deleteOption, hardOption)
)

var (
	caOption       = option.Text("ca_file").Doc("CA certificates.")
	certOption     = option.Text("cert_file").Doc("Client certificate.")
	keyOption      = option.Text("key_file").Doc("Key of that certificate.")
	insecureOption = option.Switch("insecure").Doc("Skip verification of the server's certificate.")

	tlsTable = option.NewTable(caOption, certOption, keyOption, insecureOption)
)

func eachKey(what string, valid func(string) bool) func(*option.Node, []string) {
	return func(n *option.Node, keys []string) {
		for _, key := range keys {
			if !valid(key) {
				n.Errorf("%q is not a valid %s", key, what)
			}
		}
	}
}
