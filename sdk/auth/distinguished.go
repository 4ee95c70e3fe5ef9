package auth

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// DistinguishedName returns the subject or issuer of a parsed certificate as text, in the spelling that queries, web
// services and scripts get. Use it in place of the name's String method, whose result depends on the version of Go.
//
// SERIALNUMBER, CN, OU, O, POSTALCODE, STREET, L, ST and C come first, in that order. Every other attribute follows as
// its OID and the hexadecimal DER of its value, the certificate's last one first:
//
//	CN=site1,O=Acme,0.9.2342.19200300.100.1.1=#130137
func DistinguishedName(name pkix.Name) string {
	var parts []string
	kinds := labelledKinds(name)
	for _, kind := range kinds {
		var attributes []string
		for _, value := range kind.values {
			attributes = append(attributes, kind.label+"="+escapeAttribute(value))
		}
		if len(attributes) > 0 {
			parts = append(parts, strings.Join(attributes, "+"))
		}
	}
	for _, attribute := range slices.Backward(name.Names) {
		oid := attribute.Type.String()
		hasLabel := slices.ContainsFunc(kinds, func(kind labelledKind) bool { return kind.oid == oid })
		// The fields of a name hold only text. Without its other values, a subject could equal someone else's.
		_, isText := attribute.Value.(string)
		if !hasLabel || !isText {
			parts = append(parts, oid+"=#"+hex.EncodeToString(encodeAttribute(attribute.Value)))
		}
	}
	return strings.Join(parts, ",")
}

// labelledKind is an attribute type that is written with a label, and its values in one name.
type labelledKind struct {
	label, oid string
	values     []string
}

func labelledKinds(name pkix.Name) []labelledKind {
	single := func(value string) []string {
		if value == "" {
			return nil
		}
		return []string{value}
	}
	return []labelledKind{
		{"SERIALNUMBER", "2.5.4.5", single(name.SerialNumber)},
		{"CN", "2.5.4.3", single(name.CommonName)},
		{"OU", "2.5.4.11", name.OrganizationalUnit},
		{"O", "2.5.4.10", name.Organization},
		{"POSTALCODE", "2.5.4.17", name.PostalCode},
		{"STREET", "2.5.4.9", name.StreetAddress},
		{"L", "2.5.4.7", name.Locality},
		{"ST", "2.5.4.8", name.Province},
		{"C", "2.5.4.6", name.Country},
	}
}

// escapeAttribute puts a backslash before each character that RFC 2253 reserves.
func escapeAttribute(value string) string {
	var escaped strings.Builder
	for i := range len(value) {
		reserved := `,+"\<>;`
		if i == 0 {
			reserved += "# "
		} else if i == len(value)-1 {
			reserved += " "
		}
		if strings.IndexByte(reserved, value[i]) >= 0 {
			escaped.WriteByte('\\')
		}
		escaped.WriteByte(value[i])
	}
	return escaped.String()
}

// encodeAttribute returns the DER of a parsed value. Text becomes a PrintableString if it can, and else a UTF8String.
func encodeAttribute(value any) []byte {
	der, err := asn1.Marshal(value)
	if err != nil { // of the values that the parser returns, only the nil that stands for NULL has no encoding
		return asn1.NullBytes
	}
	return der
}
