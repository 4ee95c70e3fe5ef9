package differential

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestJWTTemplateForms(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	a := p.account()
	a.Claims.Tags = jwt.TagList{"r:eu", "r:us"}
	manyTags := func(n int) (tags []string) {
		for i := range n {
			tags = append(tags, fmt.Sprint("t:", i))
		}
		return tags
	}
	// Entries, allowed and refused are lists separated by '|'. A user who is locked out is refused "x".
	for _, test := range []struct {
		deny             bool
		entries, name    string
		tags             []string
		allowed, refused string
	}{
		{false, "n.{{name()}}|m.{{ NAME() }}x", "bob", nil, "n.bob|m.bobx", "n.x|n.{{name()}}"},
		{false, "{{account-name()}}.{{account-subject()}}", "", nil, "tenant." + a.Public, "tenant.x"},
		{false, "{{account-tag(r)}}.{{tag(T)}}", "", []string{"t:a", "t:b"}, "eu.a|eu.b|us.a|us.b", "eu.c"},
		{false, "from.{{tag(t)}}.to.{{tag(t)}}", "", []string{"t:a", "t:b"}, "from.a.to.a|from.b.to.b", "from.a.to.b"},
		{false, "{{account-tag(r)}}.{{account-tag(r)}}", "", nil, "eu.eu", "eu.us"},
		{false, "{{tag(t)}}.{{ tag(t) }}", "", []string{"t:a", "t:b"}, "a.a|a.b", "a.c"},
		{false, "ok|{{TAG(t)}}|{{Account-Tag(r)}}", "", []string{"t:a"}, "ok", "a|eu"},
		{false, "ok|a.{{tag(none)}}", "", nil, "ok", "a.x"},
		{false, "a.{{tag(none)}}", "", nil, "", "x"},
		{false, "ok|a.{{name()}}", "b c", nil, "ok", "a.b"},
		{false, "ok|a.{{name()}}|b{{name()}}", "", nil, "ok|b", "a"},
		{false, "a.{{name()}}", "b.*", nil, "a.b.c", "a.c"},
		{false, "{{name()}}.{{tag(t)}}", "{{tag(t)}}", []string{"t:a"}, "a.a", "{{tag(t)}}.a"},
		{false, "{{}}|{{a}b}}|{{name()", "bob", nil, "{{}}|{{a}b}}|{{name()", "bob"},
		{false, "x|{{nothing()}}", "", nil, "", "x"},
		{false, "x|{{name(x)}}", "", nil, "", "x"},
		{false, "x|{{{name()}}}", "bob", nil, "", "x"},
		{false, "x|{{tag(t)}}.{{tag(t)}}", "", manyTags(64), "", "x"},
		{false, "x|{{tag(t)}}.{{tag(t)}}", "", manyTags(8), "x|1.1", "1.2"},
		{true, "s.{{tag(t)}}", "", []string{"t:a", "t:b"}, "s.c", "s.a|s.b"},
		{true, "s.{{tag(t)}}", "", []string{"t:a", "t:b c"}, "", "x"},
		{true, "s.{{tag(t)}}", "", []string{"t:a", "t:"}, "", "x"},
		{true, "s{{tag(t)}}", "", []string{"t:a", "t:"}, "x", "s|sa"},
		{true, "s.{{tag(none)}}", "", nil, "", "x"},
		{true, "s.{{TAG(t)}}", "", []string{"t:a"}, "", "x"},
		{true, "s.{{name()}}", "b c", nil, "", "x"},
		{true, "s.{{name()}}|t q", "bob", nil, "", "x"},
		{true, "{{name()}}.{{tag(t)}}", "{{tag(t)}}", []string{"t:a"}, "x", "a.a"},
	} {
		permission := jwt.Permission{Allow: strings.Split(test.entries, "|")}
		if test.deny {
			permission = jwt.Permission{Deny: permission.Allow}
		}
		key := scopedKey(t, a, func(u *jwt.UserPermissionLimits) { u.Pub, u.Sub = permission, permission })
		u := scopedUser(a, key, test.name, test.tags...)
		for want, subjects := range map[bool]string{true: test.allowed, false: test.refused} {
			for _, subject := range strings.FieldsFunc(subjects, func(r rune) bool { return r == '|' }) {
				p.expect(test.entries, pair[bool]{want, want}, []probe{publishes(u, subject), subscribes(u, subject)})
			}
		}
	}
	subscribing := func(name string, entries ...string) *realm.User {
		return scopedUser(a, scopedKey(t, a, func(u *jwt.UserPermissionLimits) { u.Sub.Allow = entries }), name)
	}
	u := subscribing("bob", "s.{{subject()}}", "a.{{name()}} q", "b q")
	p.allowed("subject()", subscribes(u, "s."+u.Public))
	p.refused("queue groups beside placeholders", subscribes(u, "a.bob q"), subscribes(u, "b q"))
	p.stricter("a value does not name a queue group", subscribes(subscribing("b\u00a0q", "a.{{name()}}"), "a.b q"))
	p.run("")
}

// Random allow and deny lists, with wildcards, queue groups and placeholders.
func TestJWTRandomPermissionsGrantNoMore(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(18, 10))
	choose := func(from ...string) string { return from[random.IntN(len(from))] }
	subject := func(tokens ...string) string {
		if random.IntN(4) == 0 {
			return choose(append(tokens, ">")...)
		}
		return choose(tokens...) + "." + choose(append(tokens, ">")...)
	}
	entries := func(tokens []string, queues ...string) (list []string) {
		for range random.IntN(4) {
			list = append(list, subject(tokens...)+choose(queues...))
		}
		return list
	}
	p := newAccessPlan(t, realm.New(t))
	type candidate struct {
		*realm.User
		about string
	}
	var users []candidate
	var a *realm.Account
	for i := range testsize.Pick(60, 3000) {
		if i%20 == 0 {
			a = p.account()
		}
		tokens, queues := []string{"a", "b", "*"}, []string{"", "", " q", " q.*", " >"}
		if i%2 == 0 {
			tokens = append(tokens, "{{name()}}", "{{tag(t)}}", "{{tag(t)}}", "{{ tag(t) }}")
			queues = append(make([]string, 15), " q")
		}
		var permissions jwt.Permissions
		permissions.Pub = jwt.Permission{Allow: entries(tokens, ""), Deny: entries(tokens, "")}
		permissions.Sub = jwt.Permission{Allow: entries(tokens, queues...), Deny: entries(tokens, queues...)}
		value := func() string { return choose("a", "a", "a", "b", "b", "b", "b", "*", ">", "a.b", "", "a b") }
		name, tags := value(), []string{"t:" + value(), "t:" + value()}
		key := scopedKey(t, a, func(u *jwt.UserPermissionLimits) { u.Permissions = permissions })
		users = append(users, candidate{scopedUser(a, key, name, tags...),
			fmt.Sprintf("%+v, %q, %q", permissions, name, tags)})
	}
	servers := p.start("")
	outcomes := make(map[bool]int)
	for i, u := range users {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			conns := both(servers, func(s *server.Server) *probeConn {
				c, _ := login(t, s.Addr(), u.User) // a connection that was refused accepts nothing
				return c
			})
			for range 20 {
				text := "PUB " + subject("a", "b", "c") + " 0\r\n\r\n"
				if random.IntN(3) > 0 {
					text = "SUB " + subject("a", "b", "c", "*") +
						choose("", "", " q", " q.1", " z") + " 1\r\nUNSUB 1\r\n"
				}
				got := both(conns, func(c *probeConn) bool { return c.accepts("%s", text) })
				outcomes[got.trellis]++
				// nats-server lets an allowed "*" admit a subscription to ">".
				if got.trellis != got.reference &&
					(got.trellis || !strings.HasPrefix(text, "SUB") || !strings.Contains(text, ">")) {
					t.Errorf("%q is allowed by %+v for %s", text, got, u.about)
				}
			}
		})
	}
	if min(outcomes[true], outcomes[false]) < len(users) {
		t.Errorf("one-sided outcomes: %v", outcomes)
	}
}
