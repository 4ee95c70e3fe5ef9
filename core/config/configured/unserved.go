package configured

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/shellword"
)

// MayUseJetStream reports false if the configuration alone shows that an account cannot have streams.
func MayUseJetStream(o *config.Options, name string) bool {
	isConfigured := o.Account(name) != nil || name == config.DefaultAccount || name == config.SystemAccount
	if isConfigured {
		_, listed := JetStreamAccounts(o)[name]
		return listed
	}
	if t := o.AccountTemplate(name); t != nil {
		_, err := t.Account(name)
		return err == nil && t.Example.JetStream != nil
	}
	return OperatorMode(o) || len(o.Auth) > 0 // only a running server can ask a resolver
}

// MoveInCluster says how streams get into another account where `trellis store reassign` does not work.
const MoveInCluster = "To move the streams into another account, go back to the former configuration, and run " +
	"`nats account backup FOLDER` as a user of their account. Then use the new configuration, and run " +
	"`nats account restore FOLDER` as a user of the new account. Remove sources and mirrors before the backup: " +
	"they would copy again, and their consumers would keep work queues from draining."

// UnservedStreams describes the streams that a server stores for an account without JetStream.
func UnservedStreams(o *config.Options, account string, streams []string) diagnosis.Condition {
	summary := "has stored streams that no client can reach, because the account has no JetStream: " +
		printable.List(slices.Sorted(slices.Values(streams)))
	advice := "Give the account JetStream again to serve them. "
	target := "ACCOUNT" // a pasted command must not give one tenant's streams to another
	if account == config.DefaultAccount {
		advice = "They are from before the server had accounts. "
		if enabled := slices.Collect(maps.Keys(JetStreamAccounts(o))); len(enabled) == 1 {
			target = enabled[0]
		}
	}
	from := shellword.Quote(printable.Line(account))
	if Replicated(o) {
		advice += MoveInCluster
	} else {
		advice += fmt.Sprintf("To move them into another account with their consumers, stop the server and run "+
			"`trellis store reassign %s --from %s --to %s`; streams in memory end with the server.",
			StoreCommandFlags(o), from, shellword.Quote(target))
	}
	advice += fmt.Sprintf(" To delete them, run `nats server account purge %s` as a user of the system account.", from)
	return diagnosis.Wait("its account", summary, advice)
}

// StoreCommandFlags returns the flags that give a store command the server's configuration.
func StoreCommandFlags(o *config.Options) string {
	if o.Written == nil || o.Written.Pos().File == "" {
		return "-c CONFIG"
	}
	flags := []string{"-c", shellword.Quote(o.Written.Pos().File)}
	hasOnlyFlag := JetStream(o) && !o.Written.Has("jetstream") && o.StoreDir != "" // -js enables it
	if hasOnlyFlag || o.StoreDir != o.Written.String("store_dir") {                // from the server's command line
		flags = append(flags, "--store_dir", shellword.Quote(o.StoreDir))
	}
	return strings.Join(flags, " ")
}
