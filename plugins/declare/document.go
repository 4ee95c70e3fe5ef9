package declare

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/sdk/option"
)

// document is a configuration of the JetStream API as a JSON object, so that an update keeps the fields which this
// server does not know. A decoded one has json.Number for numbers, and is compared with reflect.DeepEqual.
type document map[string]any

// documentOf returns the options that were written in a block.
func documentOf(s *option.Settings) document {
	d := make(document)
	for _, o := range s.Table().Options() {
		if !s.Has(o.Name) {
			continue
		}
		switch value := s.Value(o.Name).(type) {
		case *option.Settings:
			d[o.Name] = documentOf(value)
		case []*option.Settings:
			var list []document
			for _, block := range value {
				list = append(list, documentOf(block))
			}
			d[o.Name] = list
		default:
			d[o.Name] = value
		}
	}
	return d
}

// rename gives a field another name, if it is set.
func (d document) rename(from, to string) {
	if value, set := d[from]; set {
		d[to] = value
		delete(d, from)
	}
}

// metadata returns the metadata of a decoded document, which may be nil.
func (d document) metadata() map[string]any {
	entries, _ := d["metadata"].(map[string]any)
	return entries
}

// convert copies a value through its JSON form.
func convert(from, into any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return decode(text, into)
}

func decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode(into)
}

// canonicalText returns a string as JSON. Unlike encoding/json, it writes bytes that are not UTF-8 alike in all
// versions of Go.
func canonicalText(s string) json.RawMessage {
	return digest.JSON(&option.Value{Kind: option.String, Text: s})
}

// digestOf identifies decoded documents and strings, whatever the order of their keys.
func digestOf(values ...any) string {
	text, _ := json.Marshal(values) // what was decoded can be encoded
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:12])
}
