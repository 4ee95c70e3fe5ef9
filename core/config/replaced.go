package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// This file finds the logins, restrictions and secrets that are lost because a later entry replaces theirs. Another
// value for the same option, such as a new password, is no loss of protection.

var (
	// protectedSections are the top-level options that can hold a login or a restriction.
	protectedSections = []string{
		"authorization", "accounts", accountTemplatesKey, "auth", "tls", "leafnodes", "cluster", "gateway", "websocket",
		"mqtt", "jetstream", "storage", "deployments", "operator", "trusted_keys", "resolver_pinned_accounts",
		"listen", "host",
	}
	// protectingOptions are the options within those that protect, whatever their value.
	protectingOptions = []string{
		"user", "password", "token", "nkey", "account", "auth_callout", "operator", "trusted_keys",
		"resolver_pinned_accounts", "tls", "verify", "verify_and_map", "verify_cert_and_check_known_urls", "ca_file",
		"pinned_certs", "ocsp_peer", "allow", "allow_topics", "authorize", "allowed_accounts", "source_networks",
		"allowed_connection_types", "times", "proxy_required", "allowed_origins", "same_origin", "key", "keys",
	}
)

// checkReplacedProtections notes each loss in a tree: that of a protection as a gap, and that of another secret as a
// warning.
func checkReplacedProtections(o *Options, v *option.Value, at location) {
	for _, element := range v.List {
		checkReplacedProtections(o, element, at)
	}
	entries := make(map[string][]option.Field)
	var names []string
	for _, field := range v.Fields {
		name := at.child(field.Key).name()
		if entries[name] == nil {
			names = append(names, name)
		}
		entries[name] = append(entries[name], syntax.History(field)...)
	}
	for _, name := range names {
		last := len(entries[name]) - 1
		latest := entries[name][last]
		for _, earlier := range entries[name][:last] {
			if !earlier.Referenced { // otherwise a variable was used before it was redefined
				checkReplacement(o, earlier, latest, at.child(name))
			}
		}
		checkReplacedProtections(o, latest.Value, at.child(name))
	}
}

func checkReplacement(o *Options, earlier, latest option.Field, at location) {
	lost := without(protectionsIn(earlier.Value, at), protectionsIn(latest.Value, at))
	isOverride := (at.name() == "listen" || at.name() == "host") && hostIn(latest.Value, at) != ""
	if lost != nil && o.uses(at) && !isOverride {
		remedy := "write both in one place, or remove the earlier one"
		if len(at.path) == 1 && mergingKeepsAll(earlier, latest, at) {
			merged := append(slices.Clip(o.MergeBlocks), at.name())
			remedy += ". Or set " + snippet.For(latest.Pos.File).Format(snippet.Set(mergeBlocksKey, merged)) +
				" at the top of the main file"
		}
		o.gaps.always.Errorf(latest.Pos, "%q replaces the earlier one at %s, so %s there is lost: %s",
			at, earlier.Pos, lost[0], remedy)
		return
	}
	if lost := without(secretsIn(earlier.Value, at), secretsIn(latest.Value, at)); lost != nil {
		text := fmt.Sprintf("%q replaces the earlier one at %s, so the secret %q there is not used",
			at, earlier.Pos, lost[0].path)
		o.ReplacedSecrets = append(o.ReplacedSecrets, option.Complaint{Pos: latest.Pos, Text: text})
	}
}

// without returns the elements of all that kept lacks, or nil.
func without[T comparable](all, kept []T) (lost []T) {
	isKept := make(map[T]bool, len(kept))
	for _, element := range kept {
		isKept[element] = true
	}
	for _, element := range all {
		if !isKept[element] {
			lost = append(lost, element)
		}
	}
	return lost
}

// mergingKeepsAll reports whether merge_blocks would make a valid block that has all protections of the earlier one.
func mergingKeepsAll(earlier, latest option.Field, at location) bool {
	merged := mergeEntries([]option.Field{earlier, latest})
	var report option.Report
	at.option.Read(option.NewNode(merged.Key, merged.Pos, merged.Value, &report))
	return report.Err() == nil && without(protectionsIn(earlier.Value, at), protectionsIn(merged.Value, at)) == nil
}

// uses reports whether a location is in a section that can protect something, and is not switched off.
func (o *Options) uses(at location) bool {
	switch at.path[0] {
	case "cluster":
		return o.Cluster != nil && o.Cluster.Port != 0
	case "gateway":
		return o.Gateway != nil && o.Gateway.Port != 0
	case "websocket":
		return o.WebSocket != nil && o.WebSocket.Port != 0
	case "mqtt":
		return o.MQTT != nil && o.MQTT.Port != 0
	case "leafnodes":
		return o.LeafNodes != nil && (o.LeafNodes.Port != 0 || len(at.path) > 1)
	case "jetstream":
		return o.hasJetStream()
	}
	return slices.Contains(protectedSections, at.path[0])
}

// protectionsIn describes each login and restriction in a value. The descriptions hold no secret.
func protectionsIn(v *option.Value, at location) (all []string) {
	isOff := v.Kind == option.Bool && !v.Bool || v.Kind == option.String && v.Text == ""
	switch name := at.name(); {
	case isOff:
		return nil
	case at.path[0] == "storage" && name == "seal":
		return []string{at.String()}
	case at.path[0] == "storage": // its other credentials are the server's own
	case at.holdsDenials(), at.holdsCondition() && v.Kind != option.Map:
		for _, entry := range append([]*option.Value{v}, v.List...) {
			if entry.Text != "" {
				all = append(all, fmt.Sprintf("%q in %s", entry.Text, at))
			}
		}
		return all
	case name == "users":
		return append(loginsIn(v, at), singleUserIn(v, at)...)
	case name == "auth":
		return loginsIn(v, at)
	case name == "rules" && at.path[0] == "auth":
		for _, rule := range v.List {
			all = append(all, protectionsIn(rule, at)...)
		}
	case name == "verify_and_map": // it also verifies
		all = []string{at.String(), strings.TrimSuffix(at.String(), "_and_map")}
	case name == "listen", name == "host":
		return boundHost(v, at)
	case (name == "publish" || name == "subscribe") && v.Kind != option.Map:
		return []string{at.child("allow").String()}
	case (name == "publish" || name == "subscribe") && deniesAll(v): // no allow list permits less
		all = []string{at.child("allow").String()}
	case at.holdsRights(): // they imply both allow lists
		block := strings.TrimSuffix(at.String(), name)
		all = []string{block + "publish.allow", block + "subscribe.allow"}
		for _, right := range v.Fields {
			all = append(all, fmt.Sprintf("the right to %q in %s", right.Key, at))
		}
		return all
	case slices.Contains(protectingOptions, name):
		all = []string{at.String()}
	}
	for _, field := range v.Fields {
		if child := at.child(field.Key); !field.Referenced || child.option != nil {
			all = append(all, protectionsIn(field.Value, child)...)
		}
	}
	return all
}

// holdsRights reports whether a location is that of the rights to one kind of object, in a block of permissions.
func (l location) holdsRights() bool {
	isKind := slices.Contains(auth.RightKinds(), auth.RightKind(l.name()))
	return isKind && len(l.path) > 1 && strings.Contains(l.path[len(l.path)-2], "permission")
}

// loginsIn is protectionsIn for a list of users or authenticators, whose entries it tells apart by their names.
func loginsIn(list *option.Value, at location) (all []string) {
	for _, entry := range list.List {
		name := fieldNamed(entry, "user", "username", "nkey", "driver", "process", "wasm", "address", "script")
		if name == nil {
			continue
		}
		own := location{append(slices.Clip(at.path), fmt.Sprintf("%q", name.Value.Text)), at.option}
		all = append(all, own.String())
		all = append(all, protectionsIn(entry, own)...)
	}
	return all
}

// singleUserIn returns the options of a single user that a list of users stands in for.
func singleUserIn(list *option.Value, at location) []string {
	lacksPassword := func(entry *option.Value) bool { return !isSet(entry, "password", "pass", "nkey") }
	if len(list.List) == 0 || slices.ContainsFunc(list.List, lacksPassword) {
		return nil
	}
	block := location{path: at.path[:len(at.path)-1]}
	return []string{block.child("user").String(), block.child("password").String()}
}

func deniesAll(side *option.Value) bool {
	deny := fieldNamed(side, "deny")
	isAll := func(v *option.Value) bool { return v.Text == ">" }
	return deny != nil && (isAll(deny.Value) || slices.ContainsFunc(deny.Value.List, isAll))
}

// boundHost is protectionsIn for listen and host, which restrict a port unless they name every interface.
func boundHost(v *option.Value, at location) []string {
	if host := hostIn(v, at); host == "" || net.ParseIP(host).IsUnspecified() {
		return nil
	}
	return []string{"the host of " + cmp.Or(location{path: at.path[:len(at.path)-1]}.String(), "the client port")}
}

// hostIn returns the host in the value of listen or host, or "".
func hostIn(v *option.Value, at location) string {
	if at.name() == "host" {
		return v.Text
	}
	host, _, _ := net.SplitHostPort(v.Text) // a port alone has none
	return host
}

type secret struct{ path, value string }

func secretsIn(v *option.Value, at location) (secrets []secret) {
	if at.holdsSecret(v) && (v.Kind != option.String || v.Text != "") {
		return []secret{{at.String(), string(digest.JSON(v))}}
	}
	for _, element := range v.List {
		secrets = append(secrets, secretsIn(element, at)...)
	}
	for _, field := range v.Fields {
		secrets = append(secrets, secretsIn(field.Value, at.child(field.Key))...)
	}
	return secrets
}
