package configured

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
)

// The values of extension_hint.
const (
	WillExtend = "will_extend"
	NoExtend   = "no_extend"
)

// JetStream reports whether JetStream is enabled.
func JetStream(o *config.Options) bool { return o.JetStream != nil && o.JetStream.Enabled }

// Replicated reports whether JetStream runs clustered.
func Replicated(o *config.Options) bool { return Peers(o) && JetStream(o) || MayExtend(o) }

// JetStreamAccounts returns the limits of the configured accounts that use JetStream. If only the system account is
// configured, the default account uses it, with nil limits.
func JetStreamAccounts(o *config.Options) map[string]*config.AccountJetStream {
	all := make(map[string]*config.AccountJetStream)
	useDefault := !OperatorMode(o)
	for _, a := range o.Accounts {
		if a.Name != o.System.Account && a.Name != config.SystemAccount {
			useDefault = false
		}
		if a.JetStream != nil {
			all[a.Name] = a.JetStream
		}
	}
	if useDefault {
		all[config.DefaultAccount] = nil
	}
	return all
}

// JetStreamIn is JetStreamFor on a running server, where a template or a plugin may have defined the account.
func JetStreamIn(o *config.Options, defined *account.Set, name string) bool {
	a, found := defined.Lookup(name)
	return found && len(a.Streams()) > 0 && JetStream(o) || JetStreamFor(o, name)
}

// JetStreamFor reports whether a configured account, or one of operator mode, may use this server's JetStream.
func JetStreamFor(o *config.Options, account string) bool {
	_, listed := JetStreamAccounts(o)[account]
	return JetStream(o) && (listed || OperatorMode(o))
}

// ExtensionHint reports whether JetStream is enabled with the given extension_hint.
func ExtensionHint(o *config.Options, hint string) bool {
	return JetStream(o) && strings.EqualFold(o.JetStream.ExtensionHint, hint)
}

// MayExtend reports whether the configuration asks to join the hub's JetStream cluster. A cluster with a domain does so
// by default; a single server, and a cluster without a domain, only with will_extend.
func MayExtend(o *config.Options) bool {
	if !JetStream(o) || o.LeafNodes == nil || o.System.Disabled || ExtensionHint(o, NoExtend) {
		return false
	}
	system, hinted := SystemAccount(o), ExtensionHint(o, WillExtend)
	if domain, set := o.DefaultJSDomain[system]; set && domain == "" {
		return false
	}
	if !hinted && (!Peers(o) || o.JetStream.Domain == "") {
		return false
	}
	return slices.ContainsFunc(o.LeafNodes.Remotes, func(r *config.Remote) bool {
		return r.Account == system && (hinted || !r.Disabled) &&
			!slices.ContainsFunc(slices.Concat(r.DenyImports, r.DenyExports), deniesReplication)
	})
}

// RelaysExtension reports whether a server without JetStream lets its leaf nodes join the JetStream cluster of its
// peers. It says so by naming their domain, or with will_extend if they have none.
func RelaysExtension(o *config.Options) bool {
	if o.JetStream == nil || JetStream(o) || !Peers(o) {
		return false
	}
	return o.JetStream.Domain != "" || strings.EqualFold(o.JetStream.ExtensionHint, WillExtend)
}

// deniesReplication reports whether a deny entry covers the replication subjects of Trellis or of nats-server.
func deniesReplication(entry string) bool {
	return subject.SubsetOf("$TRL.>", entry) || subject.SubsetOf("$NRG.>", entry)
}
