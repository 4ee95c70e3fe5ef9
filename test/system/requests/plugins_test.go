//go:build integration

package requests

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	protobuf "google.golang.org/protobuf/proto"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// results holds what the test's drivers return next, as JSON.
type results struct{ verdict, account, transformed atomic.Value }

func startWithPlugins(s *site) {
	s.results = new(results)
	s.results.transformed.Store(`{}`)
	drivers := testcluster.Drivers()
	drivers.Auth = append(drivers.Auth, authPlugin{results: s.results})
	drivers.Transform = append(drivers.Transform, transformPlugin{s.results})
	for _, server := range s.servers {
		server.Drivers = &drivers
	}
	s.start(accounts + `auth: [{ driver: userpass }, { driver: plugin }]
		transforms: [
			{ name: a, driver: plugin, on: publish, subjects: "S.publish", emit: ">" }
			{ name: b, driver: plugin, on: ingest, subjects: "S.ingest", emit: ">" }
			{ name: c, driver: plugin, on: deliver, subjects: "S.deliver", emit: ">" }
		]`)
	s.createStream("S")
}

func pluginKinds() []kind {
	subjects := auth.Subjects{Allow: []string{">"}, Deny: []string{"no"}}
	rights := &auth.Permissions{Publish: subjects, Subscribe: subjects, Responses: &auth.Responses{Max: 2}}
	verdict := encode(proto.EncodeVerdict(&auth.Verdict{
		Outcome: auth.Accept, Identity: &auth.Identity{User: "ann", Account: "A#", Permissions: rights},
	}, nil))
	account := encode(proto.EncodeAccount(&auth.Account{
		Name: "A#", Limits: auth.Unlimited(), DefaultPermissions: rights, Trace: &auth.Trace{Destination: "t"},
		Exports:  []auth.Export{{Service: true, Subject: "e", Latency: &auth.Latency{Subject: "l", Sampling: 50}}},
		Imports:  []auth.Import{{Service: true, Account: "A#", Subject: "e", To: "a.1"}},
		Mappings: []auth.Mapping{{Source: "m.*", Destinations: []auth.Destination{{Subject: "a.$1", Weight: 100}}}},
		Streams:  []auth.StreamLimits{{MaxMemory: -1, MaxStorage: -1}},
	}))
	logIn := func(s *site, verdict, account string) error {
		s.results.verdict.Store(s.expand(verdict))
		s.results.account.Store(s.expand(account))
		return s.logIn(nats.Token(s.expand("token#")))
	}
	return []kind{
		{
			name: "verdict", valid: verdict, fields: fieldsOf[pluginpb.Verdict](),
			send: func(s *site, body string) error { return logIn(s, body, account) },
		},
		{
			name: "account", valid: account, fields: fieldsOf[pluginpb.Account](),
			send: func(s *site, body string) error { return logIn(s, verdict, body) },
		},
		{
			name: "transform", fields: fieldsOf[transformResult](), send: publishThroughPlugin,
			valid: `{"Messages":[{"Subject":"S.b","Header":"NATS/1.0\r\nA: b\r\n\r\n","Payload":"x"}]}`,
		},
	}
}

// publishThroughPlugin sends a message through each hook. It returns an error unless the stream has stored a result.
func publishThroughPlugin(s *site, result string) error {
	s.results.transformed.Store(result)
	s.require(s.call("STREAM.PURGE.S", ""))
	for _, subject := range []string{"S.publish", "S.ingest", "S.deliver"} {
		nc, err := s.connect(s.appLogin)
		s.require(err)
		_, err = nc.SubscribeSync("S.>")
		s.require(err)
		s.require(nc.PublishRequest(subject, "reply", []byte("x")))
	}
	time.Sleep(moment)
	return s.call("STREAM.MSG.GET.S", `{"last_by_subj":"S.b"}`)
}

// authPlugin returns its results as the runtime of process plugins decodes them.
type authPlugin struct {
	auth.NoAccounts
	auth.NoTick
	*results
}

func (authPlugin) Describe() auth.Description {
	return auth.Description{
		Name: "plugin", Summary: "returns what the test has set", Options: option.NewTable(),
		Reads: []auth.AttemptField{auth.ReadsToken}, Capabilities: auth.ResolvesAccounts,
	}
}

func (p authPlugin) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return p, nil
}

func (authPlugin) Close(context.Context) error { return nil }

func (p authPlugin) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	m := new(pluginpb.Verdict)
	if err := receive(&p.verdict, m); err != nil {
		return auth.Verdict{}, err
	}
	return proto.DecodeVerdict(m)
}

func (p authPlugin) Resolve(context.Context, string) (*auth.Account, error) {
	m := new(pluginpb.Account)
	if err := receive(&p.account, m); err != nil {
		return nil, err
	}
	return proto.DecodeAccount(m), nil
}

// receive passes a result through the wire format.
func receive(result *atomic.Value, into protobuf.Message) error {
	text, _ := result.Load().(string)
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return err
	}
	return protobuf.Unmarshal(must(protobuf.Marshal(into)), into)
}

type transformResult struct {
	Share    int
	Reject   *string
	Messages []struct{ Subject, Header, Payload string }
}

type transformPlugin struct{ *results }

func (transformPlugin) Describe() transform.Description {
	const parts = transform.Subject | transform.Header | transform.Payload
	return transform.Description{
		Name: "plugin", Summary: "returns what the test has set", Options: option.NewTable(), Expansion: 200,
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver, Reads: parts, Writes: parts,
	}
}

func (p transformPlugin) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return p, nil
}

func (transformPlugin) Close(context.Context) error { return nil }

func (p transformPlugin) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	var result transformResult
	if err := json.Unmarshal([]byte(p.transformed.Load().(string)), &result); err != nil {
		return err
	}
	var changes []transform.Change
	for _, m := range result.Messages {
		change := transform.Change{}.WithSubject([]byte(m.Subject)).WithHeader([]byte(m.Header))
		changes = append(changes, change.WithPayload([]byte(m.Payload)))
	}
	for range batch.Messages {
		answer.Share(result.Share)
		if result.Reject != nil {
			answer.Reject(*result.Reject)
		} else {
			answer.Replace(changes...)
		}
	}
	return nil
}
