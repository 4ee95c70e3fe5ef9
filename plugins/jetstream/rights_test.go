package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// The columns of decided.
const (
	reads    = "r" // read, on a stream or a bucket
	owns     = "o" // the same, but only for a consumer of the user's own
	usesOne  = "1" // consume on one consumer
	consumes = "c" // consume on a stream
	writes   = "w" // write on a bucket, beyond read

	nobody    = ""
	everybody = reads + usesOne + consumes
)

// decided says which rights allow each request on the stream that they name. The first wildcard stands for the stream,
// and the second for the consumer.
var decided = map[string]string{
	"INFO": everybody, "STREAM.NAMES": everybody, "STREAM.INFO.*": everybody,

	"STREAM.MSG.GET.*": reads + consumes, "DIRECT.GET.*": reads + consumes, "DIRECT.GET.*.>": reads + consumes,
	"STREAM.PURGE.*": writes,

	"CONSUMER.CREATE.*":           reads + consumes,
	"CONSUMER.CREATE.*.*":         owns + usesOne + consumes,
	"CONSUMER.CREATE.*.*.>":       owns + usesOne + consumes,
	"CONSUMER.INFO.*.*":           owns + usesOne + consumes,
	"CONSUMER.MSG.NEXT.*.*":       owns + usesOne + consumes,
	"CONSUMER.DELETE.*.*":         owns + consumes,
	"CONSUMER.DURABLE.CREATE.*.*": usesOne + consumes,
	"CONSUMER.UNACKED.*.*":        usesOne + consumes,
	"CONSUMER.UNPIN.*.*":          usesOne + consumes,
	"CONSUMER.NAMES.*":            consumes, "CONSUMER.LIST.*": consumes, "STREAM.TRANSFERS.*": consumes,
	"CONSUMER.PAUSE.*.*": consumes, "CONSUMER.RESET.*.*": consumes,

	"$JS.ACK.*.*.1.1.1.0.0": owns + usesOne + consumes, "$JS.ACK._.HASH.*.*.1.1.1.0.0": owns + usesOne + consumes,
	"$JS.FC.*.*.x": everybody, "$JS.FC._.HASH.*.*.x": everybody,

	"STREAM.LIST": nobody, "STREAM.CREATE.*": nobody, "STREAM.UPDATE.*": nobody, "STREAM.DELETE.*": nobody,
	"STREAM.MSG.DELETE.*": nobody, "STREAM.PURGE.*.LOST": nobody, "STREAM.SNAPSHOT.*": nobody,
	"STREAM.RESTORE.*": nobody, "STREAM.RESTORE.*.CHECK": nobody, "STREAM.RESTORE.*.WRITE": nobody,
	"STREAM.RESTORE.*.PREPARE": nobody, "STREAM.RESTORE.*.OPEN": nobody, "STREAM.CANCEL_MOVE.*": nobody,
	"STREAM.LEADER.STEPDOWN.*": nobody, "STREAM.PEER.REMOVE.*": nobody, "STREAM.PEER.EVACUATE.*": nobody,
	"CONSUMER.LEADER.STEPDOWN.*.*": nobody, "CONSUMER.PEER.REMOVE.*.*": nobody, "CONSUMER.PEER.EVACUATE.*.*": nobody,
	"ACCOUNT.PURGE.*": nobody, "ACCOUNT.STREAM.LIST": nobody, "ACCOUNT.STREAM.MOVE.*.*": nobody,
	"ACCOUNT.STREAM.CANCEL_MOVE.*.*": nobody, "META.LEADER.STEPDOWN": nobody, "META.RESCUE": nobody,
	"SERVER.REMOVE": nobody, "SERVER.EVACUATE": nobody,
}

func TestTheTableOfRightsDecidesEveryRequest(t *testing.T) {
	t.Parallel()
	for _, e := range endpoints {
		if _, found := decided[e.pattern]; !found {
			t.Errorf("decide which rights allow %s, here and in package jsrights", e.pattern)
		}
	}
}

// userRights gives each user name its rights. Any other user may do everything.
type userRights map[string][]auth.Right

func (userRights) Required() bool   { return true }
func (userRights) NeedsNonce() bool { return false }

func (u userRights) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	id := &auth.Identity{User: a.User, Key: a.User}
	if rights := u[a.User]; rights != nil {
		id.Permissions = &auth.Permissions{Rights: rights}
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

// rightsServer has the users admin, user and peer. The last two have the same rights.
type rightsServer struct {
	*testing.T
	url               string
	admin, user, peer *nats.Conn
}

func startWithRights(t *testing.T, rights ...auth.Right) *rightsServer {
	options := broker.Options{Authenticator: userRights{"user": rights, "peer": rights}}
	b := startTestServerWith(t, options, clock.System(), memory.Driver{}, "{}", nil).broker
	s := &rightsServer{T: t, url: "nats://" + b.Addr().String()}
	s.admin, s.user, s.peer = s.connect("admin"), s.connect("user"), s.connect("peer")
	return s
}

func (s *rightsServer) connect(user string) *nats.Conn {
	return natsgo.Connect(s, s.url, nats.UserInfo(user, "-"),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

// call returns the error of a request that the permissions let through.
func (s *rightsServer) call(nc *nats.Conn, operation, body string) *api.Error {
	s.Helper()
	m, err := nc.Request("$JS.API."+operation, []byte(body), 30*time.Second)
	if err != nil {
		s.Fatalf("%s: %v", operation, errors.Join(err, nc.LastError()))
	}
	var response api.Response
	if err := json.Unmarshal(m.Data, &response); err != nil {
		s.Fatal(err)
	}
	return response.Error
}

func (s *rightsServer) must(nc *nats.Conn, operation, body string) {
	s.Helper()
	if err := s.call(nc, operation, body); err != nil {
		s.Fatalf("%s: %v", operation, err)
	}
}

// violates sends a message, and reports whether the server has refused it for the permissions.
func (s *rightsServer) violates(nc *nats.Conn, m *nats.Msg) bool {
	s.Helper()
	before := nc.LastError()
	if err := nc.PublishMsg(m); err != nil {
		s.Fatal(err)
	}
	natsgo.Flush(s, nc)
	return nc.LastError() != before && errors.Is(nc.LastError(), nats.ErrPermissionViolation)
}

// allows reports whether a request of the user reaches its object, even if that then finds fault with it.
func (s *rightsServer) allows(subject, body string) bool {
	s.Helper()
	inbox := natsgo.Subscribe(s, s.user, s.user.NewInbox())
	if s.violates(s.user, &nats.Msg{Subject: subject, Reply: inbox.Subject, Data: []byte(body)}) {
		return false
	}
	if strings.HasPrefix(subject, "$JS.FC.") {
		return true
	}
	m, err := inbox.NextMsg(30 * time.Second)
	if errors.Is(err, nats.ErrNoResponders) {
		return false
	}
	if err != nil {
		s.Fatalf("%s: %v", subject, err)
	}
	var response api.Response
	_ = json.Unmarshal(m.Data, &response) // a stored message or a status is no refusal
	failure := response.Error
	return failure == nil || !failure.Is(api.ErrConsumerNotFound) && !strings.Contains(failure.Description, "the right")
}

func consumerBody(stream, name, more string) string {
	return fmt.Sprintf(`{"stream_name": %q, "config": {"name": %q, "ack_policy": "explicit" %s}}`, stream, name, more)
}

const lasting = `, "inactive_threshold": 3600000000000`

// settingsOf returns what a request for a consumer has beside its name. Only "own" and "peers" are not durable.
func settingsOf(consumer string) string {
	if consumer == "own" || consumer == "peers" {
		return lasting + `, "filter_subject": "x.>"`
	}
	return fmt.Sprintf(`, "durable_name": %q, "filter_subject": "x.>"`, consumer)
}

func requestFor(pattern, stream, consumer string) (subject, body string) {
	subject = strings.Replace(strings.Replace(pattern, "*", stream, 1), "*", consumer, 1)
	subject = strings.NewReplacer("HASH", broker.ShortHash("$G"), ">", "x.>").Replace(subject)
	switch {
	case pattern == "CONSUMER.CREATE.*":
		body = consumerBody(stream, "", "")
	case strings.Contains(pattern, "CONSUMER.") && strings.Contains(pattern, "CREATE."):
		body = consumerBody(stream, consumer, settingsOf(consumer))
	case pattern == "CONSUMER.MSG.NEXT.*.*":
		body = `{"no_wait": true}`
	case strings.HasPrefix(pattern, "$JS.ACK."):
		body = "+WPI"
	}
	if pattern[0] != '$' {
		subject = "$JS.API." + subject
	}
	return subject, body
}

func TestEachRightAllowsExactlyTheRequestsOfTheTable(t *testing.T) {
	t.Parallel()
	streams := []string{"S", "T", "KV_b", "KV_c", "OBJ_b", "OBJ_c", "$MQTT_sess"}
	for right, want := range map[auth.Right]struct{ columns, streams string }{
		{Kind: auth.Streams, Name: "S", Access: auth.Read}:       {reads + owns, "S"},
		{Kind: auth.Streams, Name: "*", Access: auth.Read}:       {reads + owns, "S T"},
		{Kind: auth.Streams, Name: "S/C", Access: auth.Consume}:  {usesOne, "S"},
		{Kind: auth.Streams, Name: "*/C", Access: auth.Consume}:  {usesOne, "S T"},
		{Kind: auth.Streams, Name: "S", Access: auth.Consume}:    {consumes, "S"},
		{Kind: auth.Streams, Name: "*", Access: auth.Consume}:    {consumes, "S T"},
		{Kind: auth.Streams, Name: "KV_b", Access: auth.Consume}: {consumes, "KV_b"},
		{Kind: auth.KV, Name: "b", Access: auth.Read}:            {reads + owns, "KV_b"},
		{Kind: auth.KV, Name: "b", Access: auth.Write}:           {reads + owns + writes, "KV_b"},
		{Kind: auth.KV, Name: "*", Access: auth.Write}:           {reads + owns + writes, "KV_b KV_c"},
		{Kind: auth.Objects, Name: "b", Access: auth.Read}:       {reads + owns, "OBJ_b"},
		{Kind: auth.Objects, Name: "b", Access: auth.Write}:      {reads + owns + writes, "OBJ_b"},
		{Kind: auth.Objects, Name: "*", Access: auth.Write}:      {reads + owns + writes, "OBJ_b OBJ_c"},
	} {
		t.Run(right.String(), func(t *testing.T) {
			t.Parallel()
			s := startWithRights(t, right)
			for _, stream := range streams {
				config := `{"name": %q, "subjects": ["in.%[1]s"], "allow_direct": true}`
				s.must(s.admin, "STREAM.CREATE."+stream, fmt.Sprintf(config, stream))
				isNamed := slices.Contains(strings.Fields(want.streams), stream)
				creators := map[string]*nats.Conn{"C": s.admin, "D": s.admin, "own": s.admin, "peers": s.admin}
				if isNamed && strings.Contains(want.columns, owns) {
					creators["own"], creators["peers"] = s.user, s.peer
				}
				for consumer, creator := range creators {
					create := consumerBody(stream, consumer, settingsOf(consumer))
					s.must(creator, "CONSUMER.CREATE."+stream+"."+consumer, create)
					for pattern, allowing := range decided {
						isAbout := strings.Contains(pattern, "*.*") && !strings.HasPrefix(pattern, "$JS.FC.")
						if consumer != "C" && !strings.Contains(pattern, "*.*") {
							continue // once is enough for a request that names no consumer
						}
						if consumer != "own" {
							allowing = strings.ReplaceAll(allowing, owns, "")
						}
						if consumer != "C" && isAbout {
							allowing = strings.ReplaceAll(allowing, usesOne, "")
						}
						wanted := strings.ContainsAny(allowing, want.columns) &&
							(isNamed || !strings.Contains(pattern, "*"))
						subject, body := requestFor(pattern, stream, consumer)
						if got := s.allows(subject, body); got != wanted {
							t.Errorf("%s is allowed: %t, want %t", subject, got, wanted)
						}
						if pattern == "CONSUMER.DELETE.*.*" {
							s.must(creator, "CONSUMER.CREATE."+stream+"."+consumer, create)
						}
					}
				}
			}
			for stream, subject := range map[string]string{
				"KV_b": "$KV.b.k", "KV_c": "$KV.c.k", "OBJ_b": "$O.b.C.x", "OBJ_c": "$O.c.M.x", "S": "in.S",
			} {
				wanted := strings.Contains(want.columns, writes) && slices.Contains(strings.Fields(want.streams), stream)
				if got := !s.violates(s.user, &nats.Msg{Subject: subject}); got != wanted {
					t.Errorf("%s is allowed: %t, want %t", subject, got, wanted)
				}
			}
		})
	}
}
