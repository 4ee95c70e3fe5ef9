package artefact

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// enum maps the values of a type to their names in a manifest, in the order of the values.
type enum[V ~uint8 | ~uint32] []enumValue[V]

type enumValue[V any] struct {
	text  string
	value V
}

var (
	authCapabilities = enum[auth.Capability]{
		{"needs_nonce", auth.NeedsNonce}, {"reevaluates", auth.Reevaluates}, {"rereads", auth.Rereads},
		{"resolves_accounts", auth.ResolvesAccounts}, {"keeps_documents", auth.KeepsDocuments},
		{"reviews", auth.Reviews}, {"authorizes", auth.Authorizes},
	}
	attemptFields = enum[auth.AttemptField]{
		{"user", auth.ReadsUser}, {"password", auth.ReadsPassword}, {"token", auth.ReadsToken},
		{"nkey", auth.ReadsNKey}, {"signature", auth.ReadsSignature}, {"jwt", auth.ReadsJWT},
		{"tls", auth.ReadsTLS}, {"remote", auth.ReadsRemote}, {"client", auth.ReadsClient},
	}

	transformCapabilities = enum[transform.Capability]{{"waits", transform.Waits}, {"rereads", transform.Rereads}}
	hooks                 = enum[transform.Hooks]{
		{"publish", transform.OnPublish}, {"import", transform.OnImport}, {"export", transform.OnExport},
		{"deliver", transform.OnDeliver}, {"ingest", transform.OnIngest},
	}
	parts = enum[transform.Parts]{
		{"subject", transform.Subject}, {"reply", transform.Reply}, {"header", transform.Header},
		{"payload", transform.Payload}, {"account", transform.Account}, {"connection", transform.Connection},
		{"subscriber", transform.Subscriber}, {"publisher", transform.Publisher},
	}
	dependences = enum[transform.Dependence]{
		{transform.OnMessage.String(), transform.OnMessage}, {transform.OnSubject.String(), transform.OnSubject},
		{transform.OnSubjectAndRandom.String(), transform.OnSubjectAndRandom},
	}

	storageCapabilities = enum[storage.Capability]{
		{"persistent", storage.Persistent}, {"exclusive", storage.Exclusive}, {"local", storage.Local},
		{"filters", storage.Filters}, {"erases", storage.Erases}, {"relabels", storage.Relabels},
	}
)

// flagNames returns the names of the bits that are set.
func (v enum[V]) flagNames(bits V) []string {
	var set []string
	for _, w := range v {
		if bits&w.value != 0 {
			set = append(set, w.text)
		}
	}
	return set
}

// listNames returns the names of a list of values.
func (v enum[V]) listNames(values []V) []string {
	var list []string
	for _, value := range values {
		if i := slices.IndexFunc(v, func(w enumValue[V]) bool { return w.value == value }); i >= 0 {
			list = append(list, v[i].text)
		}
	}
	return list
}

// parseKnownFlags returns the bits for the names, and ignores unknown names.
func (v enum[V]) parseKnownFlags(names []string) (bits V) {
	for _, w := range v {
		if slices.Contains(names, w.text) {
			bits |= w.value
		}
	}
	return bits
}

// parseFlags returns the bits for the names. An unknown name sets *err, unless that is already set.
func (v enum[V]) parseFlags(names []string, err *error) (bits V) {
	for _, value := range v.parseList(names, err) {
		bits |= value
	}
	return bits
}

// parseList returns the values for the names. An unknown name sets *err, unless that is already set.
func (v enum[V]) parseList(names []string, err *error) []V {
	var values []V
	for _, text := range names {
		i := slices.IndexFunc(v, func(w enumValue[V]) bool { return w.text == text })
		if i < 0 {
			if *err == nil {
				*err = fmt.Errorf("unknown value %q, want one of: %s", text, v.allNames())
			}
			continue
		}
		values = append(values, v[i].value)
	}
	return values
}

// parseOne returns the value for a name, or the first value if the name is empty. It sets *err like parseList.
func (v enum[V]) parseOne(text string, err *error) V {
	if text == "" {
		return v[0].value
	}
	if values := v.parseList([]string{text}, err); len(values) == 1 {
		return values[0]
	}
	return v[0].value
}

func (v enum[V]) allNames() string {
	list := make([]string, len(v))
	for i, w := range v {
		list[i] = w.text
	}
	return strings.Join(list, ", ")
}
