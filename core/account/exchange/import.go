package exchange

import (
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// Import takes what another account offers.
type Import struct {
	Kind    Kind
	Account string // that exports
	Subject string // as the exporter knows it
	// To is the local subject, in which "*", in order, or $n stands for the n-th
	// wildcard of Subject; empty means Subject.
	To string
	// Prefix is put before Subject instead, for streams only.
	Prefix string
	// Share tells a service about the requesting client.
	Share bool
	// AllowTrace belongs to streams.
	AllowTrace bool
	// Automatic imports are nobody's wish: one that would be refused is left out.
	Automatic bool
	// Token is what the exporter gave to the importer, nil when it gave nothing, or
	// when the token's time is over.
	Token *Token
}

// local is the local subject as it is written.
func (i *Import) local() string {
	switch {
	case i.To != "":
		return i.To
	case i.Prefix != "":
		return strings.TrimSuffix(i.Prefix, ".") + "." + i.Subject
	}
	return i.Subject
}

// Rewriting goes between the subject of an exporter and that of an importer.
type Rewriting struct {
	Remote, Local string             // patterns
	toLocal       *mapping.Transform // nil for services that are asked with one subject
	toRemote      *mapping.Transform // likewise
}

// AppendLocal appends what the exporter's subject name is called by the importer of
// a stream.
func (r *Rewriting) AppendLocal(dst, name []byte) []byte { return r.toLocal.Append(dst, name) }

// AppendRemote appends what the importer's subject name is called by the exporter.
// Name may be a pattern within Local.
func (r *Rewriting) AppendRemote(dst, name []byte) []byte {
	if r.toRemote == nil {
		return append(dst, r.Remote...)
	}
	return r.toRemote.Append(dst, name)
}

// rewriting works out how the subjects of an import correspond.
func (i *Import) rewriting() (*Rewriting, error) {
	written := i.local()
	from, to := i.Subject, written
	if i.Kind == Services {
		from, to = to, from
	}
	destination := numbered(written)
	r := &Rewriting{Remote: i.Subject, Local: starred(destination)}
	if i.Kind == Services && !subject.HasWildcard(i.Subject) {
		if !subject.ValidSubscription(r.Local) || !subject.ValidPublish(r.Remote) {
			return nil, &TransformError{Kind: i.Kind, From: from, To: to, Err: mapping.ErrInvalidSubject}
		}
		return r, nil
	}
	var err error
	if r.toLocal, err = mapping.CompileImport(i.Subject, destination); err == nil {
		r.toRemote, err = mapping.Compile(r.Local, inverse(i.Subject, destination))
	}
	if err != nil {
		return nil, &TransformError{Kind: i.Kind, From: from, To: to, Err: err}
	}
	return r, nil
}

// numbered is a local subject with its wildcards numbered from left to right.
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

// starred is the pattern of the subjects that a destination makes.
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

// inverse is the destination that turns what destination makes of source back.
func inverse(source, destination string) string {
	places := make(map[int]int) // wildcard of the source: wildcard of what is made
	made := 0
	for _, token := range strings.Split(destination, ".") {
		if n, ok := mapping.WildcardIn(token); ok {
			if made++; places[n] == 0 {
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
