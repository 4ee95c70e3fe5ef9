package artefact

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// vocabulary is the words that stand for values in a manifest, in the order of the values.
type vocabulary[V ~uint8 | ~uint32] []word[V]

type word[V any] struct {
	text  string
	value V
}

var (
	authCapabilities = vocabulary[auth.Capability]{
		{"needs_nonce", auth.NeedsNonce}, {"reevaluates", auth.Reevaluates}, {"rereads", auth.Rereads},
		{"resolves_accounts", auth.ResolvesAccounts}, {"keeps_documents", auth.KeepsDocuments}, {"reviews", auth.Reviews},
	}
	attemptFields = vocabulary[auth.AttemptField]{
		{"user", auth.ReadsUser}, {"password", auth.ReadsPassword}, {"token", auth.ReadsToken}, {"nkey", auth.ReadsNKey},
		{"signature", auth.ReadsSignature}, {"jwt", auth.ReadsJWT}, {"tls", auth.ReadsTLS}, {"remote", auth.ReadsRemote},
		{"client", auth.ReadsClient},
	}

	transformCapabilities = vocabulary[transform.Capability]{{"waits", transform.Waits}, {"rereads", transform.Rereads}}
	hooks                 = vocabulary[transform.Hooks]{
		{"publish", transform.OnPublish}, {"import", transform.OnImport}, {"export", transform.OnExport},
		{"deliver", transform.OnDeliver}, {"ingest", transform.OnIngest},
	}
	parts = vocabulary[transform.Parts]{
		{"subject", transform.Subject}, {"reply", transform.Reply}, {"header", transform.Header}, {"payload", transform.Payload},
		{"account", transform.Account}, {"connection", transform.Connection}, {"subscriber", transform.Subscriber},
	}
	dependences = vocabulary[transform.Dependence]{
		{transform.OnMessage.String(), transform.OnMessage}, {transform.OnSubject.String(), transform.OnSubject},
		{transform.OnSubjectAndRandom.String(), transform.OnSubjectAndRandom},
	}

	storageCapabilities = vocabulary[storage.Capability]{
		{"persistent", storage.Persistent}, {"exclusive", storage.Exclusive}, {"local", storage.Local},
		{"filters", storage.Filters}, {"erases", storage.Erases},
	}
)

// words are those of the bits that are set.
func (v vocabulary[V]) words(bits V) []string {
	var set []string
	for _, w := range v {
		if bits&w.value != 0 {
			set = append(set, w.text)
		}
	}
	return set
}

// each are the words of a list of values.
func (v vocabulary[V]) each(values []V) []string {
	var list []string
	for _, value := range values {
		if i := slices.IndexFunc(v, func(w word[V]) bool { return w.value == value }); i >= 0 {
			list = append(list, v[i].text)
		}
	}
	return list
}

// known are the bits of those words that there are.
func (v vocabulary[V]) known(words []string) (bits V) {
	for _, w := range v {
		if slices.Contains(words, w.text) {
			bits |= w.value
		}
	}
	return bits
}

// all are the bits of the words. A word that there is not sets err, unless it is set.
func (v vocabulary[V]) all(words []string, err *error) (bits V) {
	for _, value := range v.list(words, err) {
		bits |= value
	}
	return bits
}

// list are the values of the words, like all.
func (v vocabulary[V]) list(words []string, err *error) []V {
	var values []V
	for _, text := range words {
		i := slices.IndexFunc(v, func(w word[V]) bool { return w.text == text })
		if i < 0 {
			if *err == nil {
				*err = fmt.Errorf("unknown value %q, want one of: %s", text, v.text())
			}
			continue
		}
		values = append(values, v[i].value)
	}
	return values
}

// one is the value of a word, the first when there is none.
func (v vocabulary[V]) one(text string, err *error) V {
	if text == "" {
		return v[0].value
	}
	if values := v.list([]string{text}, err); len(values) == 1 {
		return values[0]
	}
	return v[0].value
}

func (v vocabulary[V]) text() string {
	list := make([]string, len(v))
	for i, w := range v {
		list[i] = w.text
	}
	return strings.Join(list, ", ")
}
