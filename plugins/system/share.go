package system

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject"
)

// Share adds the automatic imports from the system account to every account, and the matching exports to the system
// account.
func Share(d *account.Definitions) {
	if d.NoSystem {
		return
	}
	system := cmp.Or(d.System, account.System)
	for _, name := range []string{account.Default, account.System} {
		missing := !slices.ContainsFunc(d.Accounts, func(a account.Definition) bool { return a.Name == name })
		if missing && (name == account.Default || name == system) {
			d.Accounts = append(d.Accounts, account.Definition{Name: name, Limits: account.Unlimited()})
		}
	}
	for i := range d.Accounts {
		ShareWith(&d.Accounts[i], system)
	}
}

// ShareWith is Share for a single account, given the name of the system account.
func ShareWith(d *account.Definition, system string) {
	d.Imports = slices.Concat(d.Imports, imports(d.Name, system))
	if d.Name != system {
		return
	}
	for _, e := range exports() {
		offered := slices.ContainsFunc(d.Exports, func(o *exchange.Export) bool {
			return o.Kind == exchange.Services && subject.SubsetOf(e.Subject, o.Subject)
		})
		if !offered {
			d.Exports = append(slices.Clip(d.Exports), e)
		}
	}
}

// accountToken is the position of the account's name in the subjects of account requests.
const accountToken = 4

// exports returns the automatic exports of the system account.
func exports() []*exchange.Export {
	return []*exchange.Export{
		{
			Kind: exchange.Services, Subject: "$SYS.REQ.ACCOUNT.*.CONNZ",
			Response: exchange.Several, TokenPosition: accountToken,
		},
		{
			Kind: exchange.Services, Subject: "$SYS.REQ.ACCOUNT.*.STATZ",
			Response: exchange.Several, TokenPosition: accountToken,
		},
		{Kind: exchange.Services, Subject: subscribersSubject},
		{Kind: exchange.Services, Subject: userInfoSubject},
	}
}

// imports returns the automatic imports of an account.
func imports(name, system string) []*exchange.Import {
	service := func(subject, local string, share bool) *exchange.Import {
		return &exchange.Import{
			Kind: exchange.Services, Account: system, Subject: subject, To: local, Share: share, Automatic: true,
		}
	}
	own := service("$SYS.REQ.USER."+name+".INFO", "$SYS.REQ.USER.INFO", true)
	if name == system {
		return []*exchange.Import{own}
	}
	connz, statz := "$SYS.REQ.ACCOUNT."+name+".CONNZ", "$SYS.REQ.ACCOUNT."+name+".STATZ"
	return []*exchange.Import{
		service(connz, "$SYS.REQ.ACCOUNT.PING.CONNZ", false), service(connz, "$SYS.REQ.SERVER.PING.CONNZ", false),
		service(statz, "$SYS.REQ.ACCOUNT.PING.STATZ", false), own,
	}
}
