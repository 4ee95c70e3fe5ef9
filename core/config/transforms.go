package config

import (
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Transform is a transformer and where messages meet it.
type Transform struct {
	Place
	// Name is unique among the transforms.
	Name string
	// On names the hooks, in the words of [transform.HookNames], or [ConsumerHook].
	On []string
	// Subjects are patterns of which a message's subject has to match one.
	Subjects []string
	// Except are patterns of subjects that are left out although they match Subjects.
	Except []string
	// Accounts whose messages are shown; empty means all but the system account.
	Accounts []string
	// Kinds are the types of connections whose messages are shown; empty means all.
	Kinds []string
	// ExceptKinds are the types of connections that were excluded. Reading the configuration applies them to Kinds,
	// which alone selects messages.
	ExceptKinds []string
	// OnError is what becomes of messages without an answer.
	OnError OnError
	// OnDrop is what the publisher of a stream learns of a message that the transform drops. Empty means SilentOnDrop.
	OnDrop OnDrop
	// RejectsTo is the subject on which copies of rejected messages are published; empty for none.
	RejectsTo string
	// RejectsPayload is what those copies have of the message. Empty means that the entry does not say.
	RejectsPayload RejectsPayload
	// AllowSnapshots lets the users whom it covers on deliver or export take snapshots, which have the originals.
	AllowSnapshots bool
	// Order: of two transforms the one with the lower number comes first, with equal
	// ones the one written first.
	Order int64
	// Emit are patterns of which a changed subject has to match one; empty means
	// Subjects.
	Emit []string
	// Timeout of one call; 0 means the default of drivers that wait.
	Timeout time.Duration
	// Grants are the host services that the transform may use; nil for none.
	Grants *Grants
	// Config holds the driver's settings as written, nil for none: the driver's own
	// table checks them.
	Config *option.Value
	// Written knows what was written, and where.
	Written *option.Settings
}

// ConsumerHook in Transform.On stands for the consumers that name the transform in their metadata. The driver sees
// their messages as those of the deliver hook.
const ConsumerHook = "consumer"

// OnError is what becomes of messages that a transform does not answer.
type OnError string

// The choices.
const (
	PassOnError   OnError = "pass"
	DropOnError   OnError = "drop"
	RejectOnError OnError = "reject"
)

// OnDrop is what the publisher of a stream learns of a message that a transform drops.
type OnDrop string

// The choices.
const (
	SilentOnDrop OnDrop = "silent"
	AckOnDrop    OnDrop = "ack"
)

// RejectsPayload is what the copy of a rejected message has of that message.
type RejectsPayload string

// The choices.
const (
	OriginalPayload RejectsPayload = "original"
	NoPayload       RejectsPayload = "none"
)

var connectionTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.Leafnode, auth.LeafnodeWS, auth.MQTT, auth.MQTTWS, auth.InProcess, auth.Module,
}

var transformSchema = option.NewSchema(PlaceRows(func(t *Transform) *Place { return &t.Place }), []option.Binding[*Transform]{
	option.Into(scriptOption(), func(t *Transform) *string { return &t.Script }),
	option.Into(option.Text("name").Required().
		Doc("Name used in logs and in errors sent to publishers."),
		func(t *Transform) *string { return &t.Name }),
	option.Into(option.TextOrList("on").Required().
		Check(eachOf("hook", append(transform.HookNames(), ConsumerHook))).
		Doc("One or more hooks: publish, import, export, deliver, ingest, consumer."),
		func(t *Transform) *[]string { return &t.On }),
	option.Into(option.TextOrList("subjects").Required().
		Check(patterns).
		Doc("One or more subject patterns that select messages."),
		func(t *Transform) *[]string { return &t.Subjects }),
	option.Into(option.TextOrList("except").
		Check(patterns).
		Doc("One or more subject patterns that the transform skips although they match subjects."),
		func(t *Transform) *[]string { return &t.Except }),
	option.Into(option.TextOrList("accounts").
		Doc("Accounts that the transform applies to; default: all but the system account."),
		func(t *Transform) *[]string { return &t.Accounts }),
	option.Into(option.TextOrList("kinds").
		Normal(upper).
		Check(eachOf("connection type", texts(connectionTypes))).
		Doc("Connection types of the publisher, or of the subscriber on deliver, as in allowed_connection_types; default: all."),
		func(t *Transform) *[]string { return &t.Kinds }),
	option.Into(option.TextOrList("except_kinds").
		Normal(upper).
		Check(eachOf("connection type", texts(connectionTypes))).
		Doc("Connection types that the transform skips; it then selects all others, or the rest of kinds."),
		func(t *Transform) *[]string { return &t.ExceptKinds }),
	option.Into(option.Text("on_error").Default(string(RejectOnError)).
		Check(func(n *option.Node, choice string) {
			eachOf("choice", []string{string(PassOnError), string(DropOnError), string(RejectOnError)})(n, []string{choice})
		}).
		Doc("Action for messages on which the transform fails: pass, drop or reject."),
		func(t *Transform) *string { return (*string)(&t.OnError) }),
	option.Into(option.Text("on_drop").Default(string(SilentOnDrop)).
		Check(func(n *option.Node, choice string) {
			eachOf("choice", []string{string(SilentOnDrop), string(AckOnDrop)})(n, []string{choice})
		}).
		Doc("Answer to a stream's publisher if the transform drops its message on publish or ingest: silent or ack."),
		func(t *Transform) *string { return (*string)(&t.OnDrop) }),
	option.Into(option.Text("rejects_to").
		Check(func(n *option.Node, name string) {
			if !subject.ValidPublish(name) || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' }) {
				n.Errorf("rejects_to must be a subject without wildcards, got %q", name)
			}
		}).
		Doc("Subject on which rejected messages are published, with their subject and the reason in headers."),
		func(t *Transform) *string { return &t.RejectsTo }),
	option.Into(option.Text("rejects_payload").
		Check(func(n *option.Node, choice string) {
			eachOf("choice", []string{string(OriginalPayload), string(NoPayload)})(n, []string{choice})
		}).
		Doc("What the copies on rejects_to have: original or none; required if a mask would miss them."),
		func(t *Transform) *string { return (*string)(&t.RejectsPayload) }),
	option.Into(option.Switch("allow_snapshots").
		Doc("Let the users whom it covers on deliver or export take snapshots, which have the originals."),
		func(t *Transform) *bool { return &t.AllowSnapshots }),
	option.Into(option.Number("order").
		Doc("Position in the pipeline: lower numbers run first, ties in file order."),
		func(t *Transform) *int64 { return &t.Order }),
	option.Into(option.TextOrList("emit").
		Check(patterns).
		Doc("Subject patterns that the transform may emit on; default: its subjects."),
		func(t *Transform) *[]string { return &t.Emit }),
	option.Into(option.DurationOrSeconds("timeout").
		Doc("Timeout of one call; default: 2s for drivers that may block."),
		func(t *Transform) *time.Duration { return &t.Timeout }),
	option.Into(grantsOption(), func(t *Transform) **Grants { return &t.Grants }),
	option.Into(option.Raw("config", "settings of the driver", option.Map).
		Doc("Driver settings; see the driver's documentation."),
		func(t *Transform) **option.Value { return &t.Config }),
}).Keep(func(t *Transform) **option.Settings { return &t.Written }).
	IgnoreUnknown().
	Check(func(t *Transform, n *option.Node) {
		t.Settle("a transform", t.Written.Table(), n)
		t.passRuntimeGrants(n, grantsSchema.Table())
		t.applyExceptKinds(n)
		t.checkOnDrop(n)
		if t.RejectsPayload != "" && t.RejectsTo == "" {
			n.Report().Errorf(t.Written.PosOf("rejects_payload"), "rejects_payload needs rejects_to")
		}
		t.checkAllowSnapshots(n)
		if t.Timeout < 0 {
			n.Errorf("timeout of a transform must not be negative")
		}
	})

func (t *Transform) checkOnDrop(n *option.Node) {
	canAck := slices.Contains(t.On, transform.OnPublish.String()) || slices.Contains(t.On, transform.OnIngest.String())
	if t.OnDrop == AckOnDrop && !canAck {
		n.Report().Errorf(t.Written.PosOf("on_drop"), "on_drop can acknowledge only on the hooks publish and ingest")
	}
}

func (t *Transform) checkAllowSnapshots(n *option.Node) {
	canRefuse := slices.Contains(t.On, transform.OnDeliver.String()) ||
		slices.Contains(t.On, transform.OnExport.String())
	if t.AllowSnapshots && !canRefuse {
		n.Report().Errorf(t.Written.PosOf("allow_snapshots"),
			"allow_snapshots applies only to the hooks deliver and export: remove it")
	}
}

func (t *Transform) applyExceptKinds(n *option.Node) {
	if len(t.ExceptKinds) == 0 {
		return
	}
	kinds := slices.Clone(t.Kinds)
	if len(kinds) == 0 {
		kinds = texts(connectionTypes)
	}
	t.Kinds = slices.DeleteFunc(kinds, func(kind string) bool { return slices.Contains(t.ExceptKinds, kind) })
	if len(t.Kinds) == 0 {
		n.Errorf("except_kinds leaves no connection type, so the transform would never run")
	}
}

// eachOf checks that each of some texts is a known one.
func eachOf(what string, known []string) func(*option.Node, []string) {
	return func(n *option.Node, given []string) {
		for _, text := range given {
			if !slices.Contains(known, text) {
				n.Errorf("unknown %s %q, want one of: %s", what, text, strings.Join(known, ", "))
			}
		}
	}
}

func patterns(n *option.Node, given []string) {
	for _, text := range given {
		if !subject.ValidSubscription(text) {
			n.Errorf("%q is not a valid subject", text)
		}
	}
}

func upper(given []string) []string {
	for i, text := range given {
		given[i] = strings.ToUpper(text)
	}
	return given
}

func texts[T ~string](values []T) []string {
	all := make([]string, len(values))
	for i, v := range values {
		all[i] = string(v)
	}
	return all
}

func transformsOption() *option.Of[[]*Transform] {
	return option.Custom("transforms", option.TypeBlocks, func(n *option.Node) []*Transform {
		if n.Kind() != option.List {
			n.Errorf("expected transforms to be a list of blocks: %s", snippet.For(n.Pos.File).BlockList(n.Key))
			return nil
		}
		transforms := transformSchema.List(n, func(item *option.Node) {
			item.Errorf("expected a transform to be a block: { ... }")
		})
		seen := make(map[string]bool)
		for _, t := range transforms {
			if seen[t.Name] {
				n.Report().Errorf(t.Pos, "two transforms are named %q", t.Name)
			}
			seen[t.Name] = true
		}
		return transforms
	}).
		Fields(transformSchema.Table()).
		Doc("Message transform pipeline.")
}
