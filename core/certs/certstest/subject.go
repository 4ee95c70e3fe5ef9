package certstest

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"
	"testing"
)

// subjectTypes are the attribute types that a subject can be made of.
var subjectTypes = map[string]asn1.ObjectIdentifier{
	"CN": {2, 5, 4, 3}, "SERIALNUMBER": {2, 5, 4, 5}, "C": {2, 5, 4, 6}, "L": {2, 5, 4, 7}, "ST": {2, 5, 4, 8},
	"STREET": {2, 5, 4, 9}, "O": {2, 5, 4, 10}, "OU": {2, 5, 4, 11}, "TITLE": {2, 5, 4, 12},
	"POSTALCODE":   {2, 5, 4, 17},
	"DC":           {0, 9, 2342, 19200300, 100, 1, 25},
	"UID":          {0, 9, 2342, 19200300, 100, 1, 1},
	"emailAddress": {1, 2, 840, 113549, 1, 9, 1},
}

// subject encodes a name. The first part is the most specific one and stands
// last in a certificate.
func subject(tb testing.TB, parts []string) []byte {
	tb.Helper()
	var names pkix.RDNSequence
	for _, part := range slices.Backward(parts) {
		var set pkix.RelativeDistinguishedNameSET
		for attribute := range strings.SplitSeq(part, "+") {
			kind, value, _ := strings.Cut(attribute, "=")
			if subjectTypes[kind] == nil {
				tb.Fatalf("unknown attribute type %q", kind)
			}
			set = append(set, pkix.AttributeTypeAndValue{Type: subjectTypes[kind], Value: value})
		}
		names = append(names, set)
	}
	raw, err := asn1.Marshal(names)
	if err != nil {
		tb.Fatal(err)
	}
	return raw
}
