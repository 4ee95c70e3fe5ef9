package delivery

import (
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/subject"
)

// A server that has not loaded an account knows nothing of its imports, yet the exporters' publishers reach its streams
// through that server. So a request for a hold also names its subjects as the exporters have them.

// WithImports completes a request for other servers.
func (hs *Holds) WithImports(r hold.Request) hold.Request {
	a := hs.dispatcher.ActiveAccount(r.Account)
	if a == nil {
		return r
	}
	for _, stream := range a.imports.Load().streams {
		subjects := stream.exported(r.Subjects)
		if len(subjects) > 0 {
			held := hold.Import{Account: stream.exporter.name, Subjects: subjects, Except: stream.exported(r.Except)}
			r.Imports = append(r.Imports, held)
		}
	}
	return r
}

// exported returns the exporter's subjects that arrive on some patterns of the importer.
func (i streamImport) exported(patterns []string) (remote []string) {
	for _, pattern := range patterns {
		if local, overlaps := subject.Intersection(pattern, i.Local); overlaps {
			remote = append(remote, string(i.AppendRemote(nil, []byte(local))))
		}
	}
	return remote
}

// holdScope is what a hold covers in one account.
type holdScope struct {
	account          *Account
	subjects, except []string
}

// scopesOf returns what this server has to hold: the subjects in the request's account, or else in its exporters. An
// inactive account has no publishers.
func (hs *Holds) scopesOf(r hold.Request) (scopes []holdScope) {
	d := hs.dispatcher
	if a := d.ActiveAccount(r.Account); a != nil {
		return []holdScope{{account: a, subjects: r.Subjects, except: r.Except}}
	}
	for _, i := range r.Imports {
		if exporter := d.ActiveAccount(i.Account); exporter != nil {
			scopes = append(scopes, holdScope{account: exporter, subjects: i.Subjects, except: i.Except})
		}
	}
	return scopes
}
