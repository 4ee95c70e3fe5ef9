package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/auth-drivers/internal/rules"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

// The placeholders of DN and filter templates.
const (
	userPlaceholder = "{{user()}}"
	dnPlaceholder   = "{{dn()}}"
)

var (
	urlOption = option.TextOrList("url").Required().
			Doc("ldaps:// or ldap:// URL of the directory, or a list of its replicas.")
	startTLSOption = option.Switch("start_tls").
			Doc("Use StartTLS on ldap:// connections.")
	userDNOption = option.Text("user_dn").Check(checkUserDN).
			Doc("DN to bind as, with {{user()}} for the login name; the alternative to user_search.")
	userSearchOption = searchOption("user_search", userPlaceholder).
				Doc("Search for the user's entry; the alternative to user_dn.")
	groupSearchOption = searchOption("group_search", userPlaceholder, dnPlaceholder).
				Doc("Search for the user's groups; default: read group_attribute.")
	bindDNOption = option.Text("bind_dn").
			Doc("Service account for searches; default: anonymous before the user's bind, and the user after it.")
	bindPasswordOption = option.Text("bind_password").Secret().
				Doc("Password of the service account.")
	userAttributeOption = option.Text("user_attribute").Fallback("uid").
				Doc("Attribute that holds the user name.")
	groupAttributeOption = option.Text("group_attribute").Fallback("memberOf").
				Doc("Attribute of the user's entry that lists the DNs of its groups.")
	lifetimeOption = option.Duration("connection_lifetime").Check(notNegative).
			Doc("Time after which a client must log in again; default: unlimited.")
	timeoutOption = option.Duration("server_timeout").Fallback(5 * time.Second).Check(notNegative).
			Doc("Time limit for one login on one directory server.")
	maxConnectionsOption = option.Number("max_connections").Fallback(32).
				Doc("Maximum concurrent connections to the directory.").
				Check(func(n *option.Node, limit int64) {
			if limit < 0 || limit > 10000 {
				n.Errorf("max_connections must be between 1 and 10000")
			}
		})
	groupsOption = option.TextOrList("groups").Check(checkGroups).
			Doc("DNs of groups, of which the user must be in one; default: any user.")
	rulesOption = rules.Option(groupsOption, "attribute")

	table = option.NewTable(urlOption, startTLSOption, tlsoption.CAFile, tlsoption.AllowPlaintext, userDNOption,
		userSearchOption, groupSearchOption, bindDNOption, bindPasswordOption, userAttributeOption,
		groupAttributeOption, rulesOption, lifetimeOption, timeoutOption, maxConnectionsOption).Check(checkSettings).
		Preflight(preflight)
)

// search is a subtree search whose filter contains placeholders.
type search struct{ base, filter string }

func searchOption(name string, placeholders ...string) *option.Of[*search] {
	base := option.Text("base").Required().Doc("DN below which to search.").Check(checkDN)
	filter := option.Text("filter").Required().
		Doc("Search filter, with " + strings.Join(placeholders, " or ") + ".").
		Check(func(n *option.Node, filter string) {
			example, err := exampleOf(filter, placeholders...)
			if err == nil {
				_, err = ldap.CompileFilter(example)
			}
			if err != nil {
				n.Errorf("filter %q: %v", filter, err)
			}
		})
	fields := option.NewTable(base, filter)
	return option.Custom(name, option.TypeBlock, func(n *option.Node) *search {
		s := fields.Read(n)
		return &search{base: base.Get(s), filter: filter.Get(s)}
	}).Fields(fields)
}

// exampleOf fills in a template so that its syntax can be checked. It must contain one of the placeholders.
func exampleOf(template string, placeholders ...string) (string, error) {
	example := template
	for _, p := range placeholders {
		example = strings.ReplaceAll(example, p, "x")
		for at := range len(template) {
			if strings.HasPrefix(template[at:], p) && !inValue(template[:at]) {
				return "", fmt.Errorf("%s must follow an attribute name and =", p)
			}
		}
	}
	switch {
	case strings.Contains(example, "{{"):
		return "", fmt.Errorf("unknown placeholder, expected %s", strings.Join(placeholders, " or "))
	case example == template:
		return "", fmt.Errorf("it must contain %s", strings.Join(placeholders, " or "))
	}
	return example, nil
}

// inValue reports whether the start of a DN or filter ends inside an attribute's value.
func inValue(start string) bool {
	return strings.LastIndexByte(start, '=') > strings.LastIndexAny(start, "(),")
}

func checkUserDN(n *option.Node, template string) {
	example, err := exampleOf(template, userPlaceholder)
	if err == nil {
		_, err = ldap.ParseDN(example)
	}
	if err != nil {
		n.Errorf("user_dn %q: %v", template, err)
	}
}

func checkDN(n *option.Node, text string) {
	if dn, err := ldap.ParseDN(text); err != nil || len(dn.RDNs) == 0 {
		n.Errorf("%q is not a DN such as \"cn=staff,dc=example,dc=com\"", text)
	}
}

func checkGroups(n *option.Node, groups []string) {
	if len(groups) == 0 {
		n.Errorf(`"groups" must not be empty; leave it out to match every user`)
	}
	for _, group := range groups {
		checkDN(n, group)
	}
}

func notNegative(n *option.Node, d time.Duration) {
	if d < 0 {
		n.Errorf("%s must not be negative", n.Key)
	}
}

func checkSettings(n *option.Node, s *option.Settings) {
	if _, err := serversOf(s); err != nil {
		n.Report().Errorf(s.PosOf("url"), "url: %v", err)
	}
	if s.Has("user_dn") == s.Has("user_search") {
		n.Errorf("set either user_dn or user_search")
	}
	if s.Has("group_attribute") && s.Has("group_search") {
		n.Errorf("set either group_attribute or group_search")
	}
	if (bindDNOption.Get(s) == "") != (bindPasswordOption.Get(s) == "") {
		n.Errorf("bind_dn and bind_password must be set together, and not be empty")
	}
}

// server is one replica of the directory.
type server struct {
	url      string
	host     string
	address  string // host:port
	ldaps    bool
	startTLS bool
}

// serversOf parses the option url. Its errors do not quote a URL, which may contain a password.
func serversOf(s *option.Settings) ([]server, error) {
	var servers []server
	for _, text := range urlOption.Get(s) {
		u, err := url.Parse(text)
		switch {
		case err != nil || u.Hostname() == "" || u.Scheme != "ldap" && u.Scheme != "ldaps":
			return nil, errors.New("expected ldaps://HOST[:PORT] or ldap://HOST[:PORT]")
		case u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
			return nil, errors.New("the URL must contain only a host and a port")
		}
		one, port := server{url: text, host: u.Hostname(), ldaps: u.Scheme == "ldaps"}, ldap.DefaultLdapsPort
		if !one.ldaps {
			one.startTLS, port = startTLSOption.Get(s), ldap.DefaultLdapPort
			if !one.startTLS && !tlsoption.IsLoopback(one.host) && !tlsoption.AllowPlaintext.Get(s) {
				return nil, fmt.Errorf("passwords would reach %s unencrypted: use ldaps, start_tls or allow_plaintext",
					u.Host)
			}
		}
		one.address = net.JoinHostPort(one.host, cmp.Or(u.Port(), port))
		servers = append(servers, one)
	}
	if len(servers) == 0 {
		return nil, errors.New("the list must not be empty")
	}
	return servers, nil
}
