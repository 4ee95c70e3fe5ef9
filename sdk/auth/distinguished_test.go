package auth_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

var attributeTypes = map[string]asn1.ObjectIdentifier{
	"CN": {2, 5, 4, 3}, "serial": {2, 5, 4, 5}, "C": {2, 5, 4, 6}, "L": {2, 5, 4, 7}, "ST": {2, 5, 4, 8},
	"street": {2, 5, 4, 9}, "O": {2, 5, 4, 10}, "OU": {2, 5, 4, 11}, "title": {2, 5, 4, 12}, "zip": {2, 5, 4, 17},
	"DC": {0, 9, 2342, 19200300, 100, 1, 25}, "UID": {0, 9, 2342, 19200300, 100, 1, 1},
	"email": {1, 2, 840, 113549, 1, 9, 1},
}

// parsedSubject returns the subject of a certificate that has these types and values, in this order.
func parsedSubject(t *testing.T, pairs ...any) pkix.Name {
	t.Helper()
	var subject pkix.RDNSequence
	for i := 0; i < len(pairs); i += 2 {
		subject = append(subject, []pkix.AttributeTypeAndValue{
			{Type: attributeTypes[pairs[i].(string)], Value: pairs[i+1]},
		})
	}
	raw, err := asn1.Marshal(subject)
	if err != nil {
		t.Fatal(err)
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{RawSubject: raw}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert.Subject
}

func tagged(tag int, text string) asn1.RawValue { return asn1.RawValue{Tag: tag, Bytes: []byte(text)} }

// Each text is what pkix.Name.String of Go 1.26 returns.
func TestDistinguishedNamesKeepTheirSpelling(t *testing.T) {
	t.Parallel()
	const email, dc, uid = "1.2.840.113549.1.9.1=#", "0.9.2342.19200300.100.1.25=#", "0.9.2342.19200300.100.1.1=#"
	for _, test := range []struct {
		subject []any
		want    string
	}{
		{nil, ""},
		{[]any{"O", "Acme", "CN", "site1"}, "CN=site1,O=Acme"},
		{[]any{"CN", "site1", "O", "Acme"}, "CN=site1,O=Acme"},
		{[]any{"zip", "1", "CN", "n", "C", "US", "serial", "7", "OU", "u", "L", "l", "O", "o", "street", "s", "ST", "t"},
			"SERIALNUMBER=7,CN=n,OU=u,O=o,POSTALCODE=1,STREET=s,L=l,ST=t,C=US"},
		{[]any{"C", "US", "O", "Acme", "OU", "a", "OU", "b", "CN", "Doe, J"}, `CN=Doe\, J,OU=a+OU=b,O=Acme,C=US`},
		{[]any{"OU", "b", "OU", "a"}, "OU=b+OU=a"},
		{[]any{"CN", "first", "CN", "last", "serial", "1", "serial", "2"}, "SERIALNUMBER=2,CN=last"},
		{[]any{"O", "", "CN", ""}, "O="},
		{[]any{"CN", `a,b+c"d\e<f>g;h=i#j k`}, `CN=a\,b\+c\"d\\e\<f\>g\;h=i#j k`},
		{[]any{"CN", "#a#", "O", "  a  ", "OU", " ", "L", "Lučić "}, `CN=\#a#,OU=\ ,O=\  a \ ,L=Lučić\ `},
		{[]any{"O", "Acme", "CN", "site1", "email", tagged(asn1.TagIA5String, "a@b")},
			"CN=site1,O=Acme," + email + "0c03614062"},
		{[]any{"DC", tagged(asn1.TagIA5String, "com"), "DC", "ex", "CN", "a"},
			"CN=a," + dc + "13026578," + dc + "1303636f6d"},
		{[]any{"UID", tagged(asn1.TagUTF8String, "7"), "CN", "a", "title", "é"}, "CN=a,2.5.4.12=#0c02c3a9," + uid + "130137"},
		{[]any{"UID", "*", "UID", "&", "UID", "a,b", "UID", ""},
			uid + "1300," + uid + "1303612c62," + uid + "0c0126," + uid + "0c012a"},
		{[]any{"CN", tagged(asn1.TagBMPString, "\x00a\x00\xe9"), "UID", tagged(asn1.TagBMPString, "\x00a")},
			"CN=aé," + uid + "130161"},
		{[]any{"CN", tagged(asn1.TagT61String, "\xe9"), "UID", tagged(asn1.TagT61String, "\xe9")},
			"CN=é," + uid + "0c02c3a9"},
	} {
		if got := auth.DistinguishedName(parsedSubject(t, test.subject...)); got != test.want {
			t.Errorf("%v:\n got %s\nwant %s", test.subject, got, test.want)
		}
	}
}

func TestDistinguishedNamesKeepValuesThatAreNotText(t *testing.T) {
	t.Parallel()
	got := auth.DistinguishedName(parsedSubject(t, "OU", 7, "UID", asn1.NullRawValue, "CN", "admin"))
	if want := "CN=admin,0.9.2342.19200300.100.1.1=#0500,2.5.4.11=#020107"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
