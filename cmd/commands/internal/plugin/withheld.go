package plugin

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/plugintest"
	"github.com/trellismq/trellis/sdk/transform"
)

// caseInput is what a test case offers to a plugin.
type caseInput struct {
	Message                         struct{ Subject, Reply, Header, Payload string }
	Account, Connection, Subscriber string
	Publisher                       *transform.Identity
	Attempt                         auth.Attempt
}

// parts returns the parts that the case sets.
func (c *caseInput) parts() transform.Parts {
	m := c.Message
	parts := partsOf(transform.Message{
		Subject: []byte(m.Subject), Reply: []byte(m.Reply), Header: []byte(m.Header), Payload: []byte(m.Payload),
	})
	return parts | partsWhere(map[transform.Parts]bool{
		transform.Account: c.Account != "", transform.Connection: c.Connection != "",
		transform.Subscriber: c.Subscriber != "", transform.Publisher: c.Publisher != nil,
	})
}

// partsOf returns the parts of a message that are not empty.
func partsOf(m transform.Message) transform.Parts {
	return partsWhere(map[transform.Parts]bool{
		transform.Subject: len(m.Subject) > 0, transform.Reply: len(m.Reply) > 0,
		transform.Header: len(m.Header) > 0, transform.Payload: len(m.Payload) > 0,
	})
}

func partsWhere(present map[transform.Parts]bool) (parts transform.Parts) {
	for part, isPresent := range present {
		if isPresent {
			parts |= part
		}
	}
	return parts
}

// noteWithheldCases says which inputs of a suite's cases the plugin does not get.
func noteWithheldCases(out io.Writer, suite *plugintest.Suite, m artefact.Manifest) {
	var offered transform.Parts
	var attempts []auth.Attempt
	for _, text := range suite.Cases {
		var c caseInput
		if json.Unmarshal(text, &c) != nil {
			continue // the suite reports it, with its line
		}
		offered |= c.parts()
		attempts = append(attempts, c.Attempt)
	}
	if m.Transform != nil {
		noteWithheldParts(out, offered, *m.Transform)
	}
	if m.Auth != nil {
		noteWithheldFields(out, attempts, m.Auth.Reads)
	}
}

// noteWithheldParts says which of the offered parts a transform does not get.
func noteWithheldParts(out io.Writer, offered transform.Parts, d transform.Description) {
	withheld := offered &^ d.Reads
	if withheld == 0 {
		return
	}
	noteWithheld(out, partNames(withheld), partNames(d.Reads))
	withAll := d
	withAll.Reads |= withheld
	if d.Dependence != transform.OnMessage && withAll.Validate() != nil {
		fmt.Fprintln(out, `   Then also remove "dependence", which caches one result for each subject.`)
	}
}

func partNames(parts transform.Parts) (names []string) {
	for part := transform.Subject; part != 0; part <<= 1 {
		if parts&part != 0 {
			names = append(names, part.String())
		}
	}
	return names
}

// attemptFieldNames are the names in a manifest of the fields that can be withheld.
var attemptFieldNames = [...]string{
	auth.ReadsUser: "user", auth.ReadsPassword: "password", auth.ReadsToken: "token", auth.ReadsNKey: "nkey",
	auth.ReadsSignature: "signature", auth.ReadsJWT: "jwt", auth.ReadsTLS: "tls", auth.ReadsRemote: "remote",
}

// noteWithheldFields says which fields of the attempts an authenticator does not get.
func noteWithheldFields(out io.Writer, attempts []auth.Attempt, reads []auth.AttemptField) {
	var withheld, read []string
	for i, name := range attemptFieldNames {
		field := auth.AttemptField(i)
		hasField := func(a auth.Attempt) bool { return !reflect.DeepEqual(a.Only(field), a.Only()) }
		switch {
		case slices.Contains(reads, field):
			read = append(read, name)
		case slices.ContainsFunc(attempts, hasField):
			withheld = append(withheld, name)
		}
	}
	if len(withheld) > 0 {
		noteWithheld(out, withheld, read)
	}
}

func noteWithheld(out io.Writer, withheld, read []string) {
	reads := "nothing"
	if len(read) > 0 {
		reads = "only " + strings.Join(read, ", ")
	}
	fmt.Fprintf(out, "note: withheld from the plugin: %s (it reads %s)\n", strings.Join(withheld, ", "), reads)
	fmt.Fprintf(out, "   If the plugin needs %q, add it to \"reads\" in its manifest (Reads in Go).\n", withheld[0])
}
