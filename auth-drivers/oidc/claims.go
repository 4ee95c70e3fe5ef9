package oidc

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// claims is the payload of a token.
type claims map[string]any

// parseClaims decodes the payload of a compact JWT without verifying it. It returns nil for any other text.
func parseClaims(token string) claims {
	if strings.Count(token, ".") != 2 {
		return nil
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	if err != nil {
		return nil
	}
	return decodeClaims(payload)
}

func decodeClaims(payload []byte) claims {
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber() // a float64 would round long numeric ids
	var c claims
	if decoder.Decode(&c) != nil {
		return nil
	}
	return c
}

// lookup returns the claim of that name, or else follows the name as a path of nested objects. Keys may contain dots
// themselves, as in "kubernetes.io.namespace".
func (c claims) lookup(name string) any {
	if value, found := c[name]; found {
		return value
	}
	for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if nested, ok := c[name[:dot]].(map[string]any); ok {
			return claims(nested).lookup(name[dot+1:])
		}
	}
	return nil
}

// values returns a claim as text: one value for a scalar, and one for each scalar of a list. Scopes are separated by
// spaces.
func (c claims) values(name string) []string {
	claim := c.lookup(name)
	if text, ok := claim.(string); ok && (name == "scope" || name == "scp") {
		return strings.FieldsFunc(text, func(r rune) bool { return r == ' ' })
	}
	items, ok := claim.([]any)
	if !ok {
		items = []any{claim}
	}
	var values []string
	for _, item := range items {
		switch v := item.(type) {
		case string:
			values = append(values, v)
		case bool:
			values = append(values, strconv.FormatBool(v))
		case json.Number:
			values = append(values, v.String())
		}
	}
	return values
}

// meets reports whether each claim that a rule names has one of its accepted values.
func (c claims) meets(rule conditions) bool {
	for name, accepted := range rule {
		if !intersects(c.values(name), accepted) {
			return false
		}
	}
	return true
}

// omits reports whether a claim exists but is not in the token, as when a user has too many groups for one.
func (c claims) omits(name string) bool {
	if c.lookup(name) != nil {
		return false
	}
	distributed, _ := c["_claim_names"].(map[string]any)
	for claim, source := range distributed {
		if source != nil && (name == claim || strings.HasPrefix(name, claim+".")) {
			return true
		}
	}
	return name == "groups" && c["hasgroups"] != nil
}

// hasUnverifiedEmail reports whether the provider says that it has not verified the address. Many providers let users
// enter any.
func (c claims) hasUnverifiedEmail() bool {
	_, stated := c["email_verified"]
	return stated && !slices.Equal(c.values("email_verified"), []string{"true"})
}

// decidingOmission returns an omitted claim on which the choice of the rule depends, or "".
func (c claims) decidingOmission(rules []conditions) string {
	for _, rule := range rules {
		omitted, possible := "", true
		for name, accepted := range rule {
			if c.omits(name) {
				omitted = name
			} else if !intersects(c.values(name), accepted) {
				possible = false
			}
		}
		if possible {
			return omitted
		}
	}
	return ""
}

func intersects(a, b []string) bool {
	return slices.ContainsFunc(a, func(value string) bool { return slices.Contains(b, value) })
}
