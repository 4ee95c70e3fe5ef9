package online

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A stream of an account that is not given may republish into one that moves. With a user of the system account, there
// is no such account. Otherwise the evidence is in stored messages (see topology.unknownRepublishers), and in the new
// side's imports and exports.

// globalAccount is the account of a server's users that have no other. It has no imports or exports.
const globalAccount = "$G"

// mayHaveForeignFeeds reports whether the command may be unaware of streams that republish into the account.
func (a *account) mayHaveForeignFeeds() bool {
	return !a.migration.knowsAllAccounts && a.name != globalAccount
}

// showsFeeds reports whether a stream keeps messages that tell where they came from.
func (s *streamInfo) showsFeeds() bool {
	return s.config.Retention == api.LimitsRetention && s.State.Messages > 0
}

// checkImporters fails for a stream that other accounts can publish into, unless its messages show who does. An empty
// name among the senders stands for any account.
func (a *account) checkImporters(s *streamInfo, senders []string) error {
	m := a.migration
	if !a.mayHaveForeignFeeds() || s.showsFeeds() || s.closure != nil || m.ignores(s.config.Name) {
		return nil
	}
	for _, name := range senders {
		if name != "" && slices.ContainsFunc(m.accounts, func(given *account) bool { return given.newName == name }) {
			continue
		}
		sender := "an account that imports its subjects as a service"
		if name != "" {
			sender = fmt.Sprintf("the account %q, from which its subjects are imported,", name)
		}
		return finalf("a stream of %s may republish into it, and no stored message would show that: add the users of "+
			"that account and of the system account, or confirm with --ignore %s that none does", sender, s.config.Name)
	}
	return nil
}

// unverifiedFeeds says what is not known about the feeds of some of the account's streams, or returns "".
func (a *account) unverifiedFeeds(streams []*streamCopy) string {
	var takesWrites bool
	var blind []string
	for _, c := range streams {
		if c.opened || len(c.original.subjects()) == 0 || c.original.config.Sealed {
			continue
		}
		takesWrites = true
		if !c.original.showsFeeds() {
			blind = append(blind, c.name)
		}
	}
	if !takesWrites || !a.mayHaveForeignFeeds() {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "that no stream of another account republishes into the account %q on the old side; what it "+
		"republishes after the cutover would be lost. Stored messages show only past republishing", a.name)
	if len(blind) > 0 {
		fmt.Fprintf(&text, ", and none of it in the empty or draining streams %q", blind[:min(len(blind), maxErrors)])
	}
	if len(blind) > maxErrors {
		fmt.Fprintf(&text, " and %d more", len(blind)-maxErrors)
	}
	text.WriteString(". With a user of the system account, the command checks this")
	return text.String()
}
