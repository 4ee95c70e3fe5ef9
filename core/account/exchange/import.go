package exchange

import (
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// Import subscribes an account to the export of another.
type Import struct {
	Kind    Kind
	Account string // the exporter
	Subject string // in the exporter's subject space
	// To is the local subject, in which "*", in order, or $n stands for the n-th
	// wildcard of Subject; empty means Subject.
	To string
	// Prefix is put before Subject instead, for streams only.
	Prefix string
	// Share passes information about the requesting client to a service.
	Share bool
	// AllowTrace applies only to streams.
	AllowTrace bool
	// Automatic marks an import that the server adds. Any export of its subject admits it, even a restricted one. If
	// it is refused, it is left out without an error.
	Automatic bool
	// Token is the exporter's activation token, or nil if there is none or it has expired.
	Token *Token
}

// local returns the local subject as configured.
func (i *Import) local() string {
	switch {
	case i.To != "":
		return i.To
	case i.Prefix != "":
		return strings.TrimSuffix(i.Prefix, ".") + "." + i.Subject
	}
	return i.Subject
}

// Rewriting translates between the exporter's and the importer's subjects.
type Rewriting struct {
	Remote, Local string             // patterns
	toLocal       *mapping.Transform // nil if the exporter's subject is literal
	toRemote      *mapping.Transform // likewise
}

// AppendLocal appends the importer's subject for name, a subject of the exporter's stream.
func (r *Rewriting) AppendLocal(dst, name []byte) []byte {
	if r.toLocal == nil {
		return append(dst, r.Local...)
	}
	return r.toLocal.Append(dst, name)
}

// AppendRemote appends the exporter's subject for name, which may be a pattern within Local.
func (r *Rewriting) AppendRemote(dst, name []byte) []byte {
	if r.toRemote == nil {
		return append(dst, r.Remote...)
	}
	return r.toRemote.Append(dst, name)
}

// rewriting compiles the translation of an import's subjects.
func (i *Import) rewriting() (*Rewriting, error) {
	written := i.local()
	from, to := i.Subject, written
	if i.Kind == Services {
		from, to = to, from
	}
	destination := numbered(written)
	r := &Rewriting{Remote: i.Subject, Local: starred(destination)}
	if !subject.HasWildcard(i.Subject) {
		if i.Kind == Streams {
			r.Local = written // there is no wildcard for it to refer to
		}
		if !subject.ValidSubscription(r.Local) || !subject.ValidPublish(r.Remote) {
			return nil, &TransformError{Kind: i.Kind, From: from, To: to, Err: mapping.ErrInvalidSubject}
		}
		return r, nil
	}
	var err error
	r.toLocal, err = mapping.CompileImport(i.Subject, destination)
	if err == nil {
		r.toRemote, err = mapping.Compile(r.Local, inverse(i.Subject, destination))
	}
	if err != nil {
		return nil, &TransformError{Kind: i.Kind, From: from, To: to, Err: err}
	}
	return r, nil
}

// numbered returns a local subject with its wildcards numbered from left to right.
func numbered(local string) string {
	if !strings.Contains(local, "*") {
		return local
	}
	tokens := strings.Split(local, ".")
	n := 0
	for i, token := range tokens {
		if token == "*" {
			n++
			tokens[i] = mapping.Wildcard(n)
		}
	}
	return strings.Join(tokens, ".")
}

// starred returns the pattern of the subjects that a destination produces.
func starred(destination string) string {
	tokens, some := strings.Split(destination, "."), false
	for i, token := range tokens {
		if _, ok := mapping.WildcardIn(token); ok {
			tokens[i], some = "*", true
		}
	}
	if !some {
		return destination
	}
	return strings.Join(tokens, ".")
}

// inverse returns the destination that reverses the mapping from source to destination.
func inverse(source, destination string) string {
	places := make(map[int]int) // source wildcard to destination wildcard
	made := 0
	for token := range strings.SplitSeq(destination, ".") {
		if n, ok := mapping.WildcardIn(token); ok {
			made++
			if places[n] == 0 {
				places[n] = made
			}
		}
	}
	tokens := strings.Split(source, ".")
	n := 0
	for i, token := range tokens {
		if token == "*" {
			n++
			tokens[i] = mapping.Wildcard(places[n])
		}
	}
	return strings.Join(tokens, ".")
}
