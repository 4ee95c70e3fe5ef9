package certnames

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
)

// certificateNames are the names under which a certificate can select a user,
// in the order in which they are tried.
type certificateNames struct {
	exact     []string // e-mail addresses, DNS names, URIs
	subject   name     // nil when the subject cannot be compared as a name
	spelled   []string // the whole subject as text
	shortened []string // the subject as text without its unlabelled attributes, with and without domain components
}

// Tried returns the names that [Index.Find] compares literally, for a message.
func Tried(cert *x509.Certificate) []string {
	names := namesOf(cert)
	return slices.Compact(slices.Concat(names.exact, names.spelled, names.shortened))
}

// namesOf lists the names of a certificate.
func namesOf(cert *x509.Certificate) certificateNames {
	var names certificateNames
	names.exact = append(names.exact, cert.EmailAddresses...)
	names.exact = append(names.exact, cert.DNSNames...)
	for _, uri := range cert.URIs {
		names.exact = append(names.exact, uri.String())
	}
	if subject, ok := subjectName(cert.RawSubject); ok {
		names.subject = subject
	}
	if whole := auth.DistinguishedName(cert.Subject); whole != "" {
		names.spelled = append(names.spelled, whole)
	}
	if slices.ContainsFunc(cert.Subject.Names, isNotText) {
		return names // the spellings below would drop such a value, even if it is that of an OU
	}
	// Configurations may have the spelling of release 0.12, which is that of Go 1.27. A test notices if Go changes it.
	if whole := cert.Subject.String(); whole != "" {
		names.spelled = append(names.spelled, whole)
	}
	labelled := cert.Subject
	labelled.Names = nil
	text := auth.DistinguishedName(labelled)
	if domain := domainComponents(cert.Subject); domain != "" {
		names.shortened = append(names.shortened, text+","+domain)
	}
	if text != "" {
		names.shortened = append(names.shortened, text)
	}
	return names
}

func isNotText(attribute pkix.AttributeTypeAndValue) bool {
	_, isText := attribute.Value.(string)
	return !isText
}

// domainComponents renders the DC attributes of a subject in the order of the
// certificate, which is the reverse of RFC 4514.
func domainComponents(subject pkix.Name) string {
	var components []string
	for _, attribute := range subject.Names {
		if value, ok := attribute.Value.(string); ok && attribute.Type.Equal(oidDomainComponent) {
			components = append(components, "DC="+separators.Replace(value))
		}
	}
	return strings.Join(components, ",")
}

// separators keeps one value from reading as several attributes.
var separators = strings.NewReplacer(`\`, `\\`, ",", `\,`, "+", `\+`)
