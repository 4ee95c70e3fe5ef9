package auth

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// The response permission that "allow_responses: true" grants.
const (
	DefaultMaxResponses    = 1
	DefaultResponseExpires = 2 * time.Minute
)

// PermissionsOption returns an option that holds a permissions block in the NATS configuration language. As in
// nats-server, an empty allow list is treated as absent.
func PermissionsOption(name string) *option.Of[*Permissions] {
	return permissionsBlock(name, func(n *option.Node, p *Permissions) {
		ignoreEmptyLists(p)
		refuseDriverPlaceholders(n, p)
	})
}

// refuseDriverPlaceholders reports the placeholders in topics and rights that only the rules of a driver can replace.
func refuseDriverPlaceholders(n *option.Node, p *Permissions) {
	for _, s := range []Subjects{p.Publish, p.Subscribe} {
		for _, filter := range slices.Concat(s.AllowTopics, s.DenyTopics) {
			isReported := validateTopicTemplate(filter) != nil
			if err := validateTopic(filter); err != nil && !isReported {
				n.Errorf("%v", err)
			}
		}
	}
	for _, right := range p.Rights {
		if err := right.Validate(); err != nil {
			n.Errorf("%v", err)
		}
	}
}

func ignoreEmptyLists(p *Permissions) {
	lists := []*Subjects{&p.Subscribe}
	if p.Responses == nil {
		lists = append(lists, &p.Publish)
	}
	for _, s := range lists {
		if len(s.Allow) == 0 && s.AllowTopics == nil && s.Authorize == nil {
			s.Allow = nil
		}
	}
}

// permissionsBlock returns an option in which an empty allow list permits nothing. adjust may be nil.
func permissionsBlock(name string, adjust func(*option.Node, *Permissions)) *option.Of[*Permissions] {
	return option.Custom(name, option.TypeBlock, func(n *option.Node) *Permissions {
		if n.Kind() != option.Map {
			n.Errorf("Expected permissions to be a map/struct, got %v", n)
			return nil
		}
		s := permissionsTable.Read(n)
		p := &Permissions{
			Publish:   publishOption.Get(s),
			Subscribe: subscribeOption.Get(s),
			Responses: responsesOption.Get(s),
			Rights:    rightsOf(s),
		}
		if p.Responses != nil && p.Publish.Allow == nil {
			// With allow_responses, publishing is no longer allowed by default.
			p.Publish.Allow = []string{}
		}
		if adjust != nil {
			adjust(n, p)
		}
		return new(p.WithClosedLists())
	}).Fields(permissionsTable)
}

var (
	publishOption = subjectsOption("publish", ValidatePublish).Alias("pub", "import").
			Doc("Publish permissions: allowed subjects, or a block with allow and deny.")
	subscribeOption = subjectsOption("subscribe", ValidateSubscribe).Alias("sub", "export").
			Doc("Subscribe permissions; each subject may be followed by a queue group.")
	responsesOption = option.Custom("allow_responses", "boolean or block", readResponses).
			Alias("publish_allow_responses").Fields(responsesTable).
			Doc("Allow replies to requests that the connection received.")
	permissionsTable = option.NewTable(
		publishOption, subscribeOption, responsesOption, streamsOption, kvOption, objectsOption,
	).Unknown(`Unknown field "{key}" parsing permissions`)
)

// subjectsOption returns the option for publish or subscribe permissions. A plain list is an allow list.
func subjectsOption(name string, valid func(entry string) error) *option.Of[Subjects] {
	allow := option.Custom("allow", option.TypeTextOrList, allowListReader(valid)).Doc("Allowed subjects.")
	deny := option.Custom("deny", option.TypeTextOrList, listReader(valid)).
		Doc("Denied subjects; deny wins over allow.")
	allowTopics := option.Custom("allow_topics", option.TypeTextOrList, allowListReader(validateTopicTemplate)).
		Doc("Allowed MQTT topic filters; {{user()}} and {{client_id()}} stand for one level.")
	denyTopics := option.Custom("deny_topics", option.TypeTextOrList, listReader(validateTopicTemplate)).
		Doc("Denied MQTT topic filters.")
	authorize := option.Custom("authorize", option.TypeTextOrList, allowListReader(valid)).
		Doc("Subjects that an entry of auth decides when they are first used.")
	table := option.NewTable(allow, deny, allowTopics, denyTopics, authorize).
		Unknown(`Unknown field name "{key}" parsing subject permissions, only 'allow' or 'deny' are permitted` +
			`, or 'allow_topics', 'deny_topics' or 'authorize'`)

	return option.Custom(name, "subjects", func(n *option.Node) Subjects {
		if n.Kind() != option.Map {
			return Subjects{Allow: allowListReader(valid)(n)}
		}
		s := table.Read(n)
		subjects := Subjects{
			Allow: allow.Get(s), Deny: deny.Get(s), AllowTopics: allowTopics.Get(s), DenyTopics: denyTopics.Get(s),
			Authorize: authorize.Get(s),
		}
		subjects.Allow = subjects.allowList()
		return subjects
	}).Fields(table)
}

// listReader returns a function that reads one entry or a list of them. An empty list becomes nil.
func listReader(valid func(entry string) error) func(*option.Node) []string {
	return func(n *option.Node) (subjects []string) {
		if k := n.Kind(); k != option.String && k != option.List {
			n.Errorf("Expected subject permissions to be a subject, or array of subjects, got %s", n.TypeName())
			return nil
		}
		for _, entry := range oneOrMany(n) {
			if entry.Kind() != option.String {
				entry.Errorf("Subject in permissions array cannot be cast to string")
				continue
			}
			if err := valid(entry.Value.Text); err != nil {
				entry.Errorf("%v", err)
			}
			subjects = append(subjects, entry.Value.Text)
		}
		return subjects
	}
}

// allowListReader is listReader for a list that permits nothing if it is empty.
func allowListReader(valid func(entry string) error) func(*option.Node) []string {
	return func(n *option.Node) []string {
		if n.Kind() == option.List && len(n.Items()) == 0 {
			return []string{}
		}
		return listReader(valid)(n)
	}
}

var (
	maxOption = option.Number("max").Alias("max_msgs", "max_messages", "max_responses").
			Fallback(DefaultMaxResponses).Doc("Maximum replies per request; negative is unlimited.")
	expiresOption = option.Duration("expires").Alias("expiration", "ttl").
			Fallback(DefaultResponseExpires).Otherwise("error parsing expires, not a duration string").
			Doc("Time limit for replying; negative is unlimited.")
	responsesTable = option.NewTable(maxOption, expiresOption).
			Unknown(`Unknown field "{key}" parsing permissions`)
)

func readResponses(n *option.Node) *Responses {
	switch n.Kind() {
	case option.Bool:
		if !n.Value.Bool {
			return nil
		}
		return &Responses{Max: DefaultMaxResponses, Expires: DefaultResponseExpires}
	case option.Map:
		s := responsesTable.Read(n)
		return &Responses{Max: int(maxOption.Get(s)), Expires: expiresOption.Get(s)}
	}
	n.Errorf("error parsing response permissions, expected a boolean or a map")
	return nil
}
