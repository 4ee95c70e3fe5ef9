//go:build integration

package masks

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// The drivers of the entries in these tests.
const (
	masking   = `driver: rule, config: {rules: [{payload: '"****"'}]}`
	rejecting = `driver: rule, rejects_to: dead, config: {rules: [{reject: '"bad " + json.card'}]}`
	stamping  = `driver: rule, config: {rules: [{headers: {Seen: '"yes"'}}]}`
	renaming  = `driver: mapping, emit: "v2.>", config: {mappings: {"orders.>": "v2.orders.>"}}`
	mapped    = `mappings { "orders.>": "v2.orders.>" }` + "\n"
)

// onOrders returns an entry that selects "orders.>".
func onOrders(name, hook, options string) string {
	return fmt.Sprintf(`{name: %s, on: %s, subjects: "orders.>", %s}`, name, hook, options)
}

func chain(entries ...string) string { return "transforms: [" + strings.Join(entries, "\n") + "]\n" }

func reserve(t *testing.T, config string) *testcluster.Server {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings = testcluster.Settings{Standalone: true, Config: config}
	return s
}

func expectRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" {
		check(t, err)
	} else if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %q in it", err, want)
	}
}

func TestOnlyConfigurationsThatLetOriginalsPastAMaskAreRefused(t *testing.T) {
	t.Parallel()
	const (
		copies, renames = "copies rejected messages", "does not see those messages"
		accounts        = "accounts { A {}, B {} }\n"
		template        = `account_templates { t { match: "c-*", mappings { "orders.>": "{{account()}}.orders.>" } } }
		`
		stores    = "MQTT's stored copies"
		requested = `{service: {account: A, subject: "in.*"}, to: "orders.$1"}`
		prefixed  = `{stream: {account: A, subject: "orders.>"}, prefix: a}`
	)
	devices := func() string { return fmt.Sprintf("jetstream {}, mqtt { listen: %q }\n", freeport.Addr(t)) }
	valid, mask := onOrders("valid", "publish", rejecting), onOrders("mask", "publish", masking)
	maskOn := func(subjects string) string { return strings.Replace(mask, `"orders.>"`, subjects, 1) }
	ingestOn := func(subjects string) string { return strings.Replace(maskOn(subjects), "publish", "ingest", 1) }
	stored := chain(ingestOn(`"orders.>"`))
	imports := func(entry string) string {
		return `jetstream {}, accounts { A { jetstream: enabled, exports: [{stream: ">"}, {service: ">"}] }
			B { jetstream: enabled, imports: [` + entry + "] } }\n"
	}
	renamedBefore := func(hook, maskHook string) string {
		return chain(onOrders("r", hook, renaming), onOrders("mask", maskHook, masking))
	}
	script := func(body string) string {
		return chain(onOrders("s", "ingest", scriptOf(t, "export default (m, ctx) => {"+body+"}")))
	}
	for name, c := range map[string]struct{ config, refusal string }{
		"rejects before a mask":         {chain(valid, mask), copies},
		"rejects of the mask":           {chain(onOrders("mask", "deliver", masking+", rejects_to: dead")), copies},
		"rejects before a later hook":   {chain(onOrders("mask", "ingest", masking), valid), copies},
		"rejects before a rename":       {chain(valid, onOrders("r", "publish", renaming), maskOn(`"v2.>"`)), copies},
		"rejects after a mask":          {chain(mask, valid), ""},
		"rejects after an earlier hook": {chain(onOrders("valid", "deliver", rejecting), mask), ""},
		"rejects before no mask":        {chain(valid, onOrders("stamp", "publish", stamping)), ""},
		"rejects beside a mask":         {chain(valid, maskOn(`"cards.>"`)), ""},
		"rejects that keep the original": {
			chain(onOrders("valid", "publish", rejecting+", rejects_payload: original"), mask), "",
		},
		"rejects in another account": {accounts + chain(
			onOrders("valid", "publish", rejecting+", accounts: A"),
			onOrders("mask", "publish", masking+", accounts: B"),
		), ""},
		"rejects_payload alone": {
			chain(onOrders("m", "publish", masking+", rejects_payload: none")), "needs rejects_to",
		},

		"a mapping":                {mapped + chain(mask), renames},
		"a template's mapping":     {template + chain(mask), `subjects: ["orders.>", "*.orders.>"]`},
		"a rename":                 {chain(onOrders("r", "publish", renaming), mask), renames},
		"a mended template":        {template + chain(maskOn(`["orders.>", "*.orders.>"]`)), ""},
		"a rename after the mask":  {chain(mask, onOrders("r", "publish", renaming)), ""},
		"a mapping into the mask":  {mapped + chain(maskOn(`"v2.>"`)), ""},
		"a mapping before no mask": {mapped + chain(onOrders("stamp", "publish", stamping)), ""},
		"a mapping on purpose": {
			mapped + chain(onOrders("mask", "publish", masking+`, except: "v2.orders.>"`)), "",
		},
		"a rename on purpose": {
			chain(onOrders("r", "publish", renaming), onOrders("mask", "publish", masking+", order: 1")), "",
		},

		"a stream import":           {imports(prefixed) + stored, `"a.orders.>"`},
		"a service import":          {imports(requested) + stored, `"in.*"`},
		"an import without streams": {strings.ReplaceAll(imports(prefixed), "enabled", "disabled") + stored, ""},
		"an import as it is":        {imports(`{stream: {account: A, subject: "orders.>"}}`) + stored, ""},
		"an import into the mask":   {imports(`{service: {account: A, subject: "orders.*"}, to: "in.*"}`) + stored, ""},
		"an import after a mask":    {imports(prefixed) + chain(mask), ""},
		"a rename on import":        {renamedBefore("import", "ingest"), renames},
		"a rename on export":        {renamedBefore("export", "ingest"), renames},
		"a rename on ingest":        {renamedBefore("ingest", "export"), renames},

		"a script that only judges": {mapped + devices() + script(`if (!m.json().id) return ctx.reject("no ID")`), ""},
		"a script that changes":     {mapped + script(`m.data.fill(0); return m`), renames},

		"ingest beside MQTT":   {devices() + chain(onOrders("mask", "ingest", masking)), stores},
		"ingest without MQTT":  {chain(onOrders("mask", "ingest", masking)), ""},
		"ingest after publish": {devices() + chain(onOrders("mask", "[publish, ingest]", masking)), ""},
		"ingest on purpose":    {devices() + chain(onOrders("mask", "ingest", masking+`, except: "$MQTT.>"`)), ""},
		"ingest of copies":     {devices() + chain(ingestOn(`"$MQTT.msgs.orders.>"`)), ""},
		"ingest of both":       {devices() + chain(ingestOn(`["orders.>", "$MQTT.msgs.orders.>"]`)), `["$MQTT.sess.>"]`},
		"ingest of no mask":    {devices() + chain(onOrders("stamp", "ingest", stamping)), ""},

		"a topic filter":         {chain(maskOn(`"cars/+/trip"`)), `Write "cars.*.trip"`},
		"a wildcard of MQTT":     {chain(maskOn(`"cars.#"`)), `"cars.>"`},
		"the filter's subject":   {chain(maskOn(`"cars.*.trip"`)), ""},
		"a subject with a slash": {chain(maskOn(`["a/b", "lang.c++", "lang.c#"]`)), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectRefusal(t, reserve(t, c.config).TryStart(), c.refusal)
		})
	}
}

func TestCopyOfARejectedMessageHasWhatItsEntrySays(t *testing.T) {
	t.Parallel()
	for choice, secrets := range map[string]int{"original": 3, "none": 0} {
		s := reserve(t, chain(
			onOrders("valid", "publish", rejecting+", rejects_payload: "+choice), onOrders("mask", "publish", masking),
		))
		s.Start()
		nc := s.Connect(nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		dead := natsgo.Subscribe(t, nc, "dead")
		header := nats.Header{"Card": {"4111"}}
		check(t, nc.PublishMsg(&nats.Msg{Subject: "orders.new", Header: header, Data: []byte(`{"card":"4111"}`)}))
		m := must(dead.NextMsg(patience))(t)
		if strings.Count(textOf(m), "4111") != secrets || !strings.Contains(textOf(m), "Subject:[orders.new]") {
			t.Errorf("%s: got %s", choice, textOf(m))
		}
	}
}

// tenants is a server on which the accounts A and B may deploy. The users are named after their accounts.
func tenants(t *testing.T) string {
	return fmt.Sprintf(`jetstream { store_dir: %q }, deployments { accounts: [A, B] }, authorization { timeout: 30 }
		accounts {
			A { users: [{user: A, password: pw}] }
			B { users: [{user: B, password: pw}] }
		}
	`, t.TempDir())
}

// deployRule deploys a rule on publish. options are further members in JSON.
func deployRule(t *testing.T, s *testcluster.Server, tenant, name, rule, options string) error {
	request := api.DeployRequest{Name: name, Kind: api.Driver, Driver: "rule"}
	text := fmt.Sprintf(`{"on": "publish", "config": {"rules": [%s]}, %s}`, rule, options)
	check(t, json.Unmarshal([]byte(text), &request.Options))
	_, err := client.New(s.Connect(nats.UserInfo(tenant, password))).Deploy(t.Context(), request, nil)
	return err
}

const (
	maskRule   = `{"payload": "'****'"}`
	rejectRule = `{"reject": "'no'"}`
	orders     = `"subjects": "orders.>"`
)

func TestDeploymentThatLetsOriginalsPastAMaskIsRefused(t *testing.T) {
	t.Parallel()
	s := reserve(t, tenants(t))
	s.Start()
	copying := orders + `, "rejects_to": "dead"`
	expectRefusal(t, deployRule(t, s, "A", "mask", maskRule, copying), "`--rejects-payload none`")
	expectRefusal(t, deployRule(t, s, "A", "mask", maskRule, `"subjects": "cars/+/trip"`), `"cars.*.trip"`)
	check(t, deployRule(t, s, "A", "mask", maskRule, copying+`, "rejects_payload": "none"`))

	const rename, emit = `{"subject": "'v2.' + subject"}`, orders + `, "emit": "v2.>"`
	expectRefusal(t, deployRule(t, s, "A", "brand", rename, emit), "deploy \"A/brand\" with `--order=1`")
	check(t, deployRule(t, s, "A", "brand", rename, emit+`, "order": 1`))
	check(t, deployRule(t, s, "B", "brand", rename, emit))
}

func TestReloadMayNotSkipADeployedMaskButARestartKeepsItRunning(t *testing.T) {
	t.Parallel()
	s := reserve(t, tenants(t))
	s.Start()
	check(t, deployRule(t, s, "A", "mask", maskRule, `"subjects": ["orders.>", "cards"]`))
	s.Settings.Config = strings.Replace(s.Settings.Config, "A { users", "A { "+mapped+"users", 1)
	expectRefusal(t, s.TryReload(), `trellis plugin deploy --owner A --subjects 'orders.>,cards,v2.orders.>' mask`)

	s.Stop()
	s.Start()
	nc := s.Connect(nats.UserInfo("A", password))
	cards := natsgo.Subscribe(t, nc, "cards")
	natsgo.Publish(t, nc, "cards", "4111")
	natsgo.Expect(t, cards, "cards", "****")
	s.Settings.Config += chain(`{name: who, driver: identity, on: publish, subjects: other}`)
	s.Reload()
	s.Log.Await(`transform "A/mask" then does not see`)
}

func TestRejectsOfATenantKeepTheOperatorFromNoMask(t *testing.T) {
	t.Parallel()
	s := reserve(t, tenants(t))
	s.Start()
	check(t, deployRule(t, s, "A", "valid", rejectRule, orders+`, "rejects_to": "dead"`))
	s.Settings.Config += chain(onOrders("mask", "deliver", masking))
	s.Reload()
	s.Log.Await(`transform "A/valid" copies rejected messages`)
	expectRefusal(t, deployRule(t, s, "B", "valid", rejectRule, orders+`, "rejects_to": "dead"`), "--rejects-payload")
}

func TestMaskOfATenantEmptiesTheCopiesOfTheOperatorsRejects(t *testing.T) {
	t.Parallel()
	s := reserve(t, tenants(t)+chain(onOrders("valid", "publish", rejecting)))
	s.Start()
	check(t, deployRule(t, s, "A", "mask", maskRule, orders+`, "on": "ingest"`))
	for user, secrets := range map[string]int{"A": 0, "B": 2} {
		ignoreRejections := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
		nc := s.Connect(nats.UserInfo(user, password), ignoreRejections)
		dead := natsgo.Subscribe(t, nc, "dead")
		natsgo.Publish(t, nc, "orders.new", `{"card":"4111"}`)
		if text := textOf(must(dead.NextMsg(patience))(t)); strings.Count(text, "4111") != secrets {
			t.Errorf("%s gets %s", user, text)
		}
	}
}

func TestLeadingWildcardSkipsOnlyTheChunksOfObjects(t *testing.T) {
	t.Parallel()
	s := reserve(t, "jetstream {}\n"+chain(`{name: mask, driver: rule, on: [publish, ingest, deliver], subjects: ">"
		config: {rules: [{when: 'subject.matches("^[$](KV|O[.]files[.]C)")', payload: '"****"'}]}}`))
	s.Start()
	js := must(jetstream.New(s.Connect()))(t)
	files := must(js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "files"}))(t)
	must(files.PutString(t.Context(), "a", "4111"))(t)
	if got := must(files.GetString(t.Context(), "a"))(t); got != "4111" {
		t.Errorf("the object is %q", got)
	}
	cards := must(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "cards"}))(t)
	must(cards.PutString(t.Context(), "a", "4111"))(t)
	if got := must(cards.Get(t.Context(), "a"))(t).Value(); string(got) != "****" {
		t.Errorf("the value is %q", got)
	}
}

func TestPublicationPassesOnlyTheLaterTransforms(t *testing.T) {
	t.Parallel()
	wrap := func(name string) string {
		return fmt.Sprintf(`{name: %s, driver: rule, on: publish, subjects: ["audited.>", "log.>"]
			config: {rules: [{payload: '[%q, json]'}]}}`, name, name)
	}
	s := reserve(t, chain(wrap("early"), `{name: audit, driver: audit, on: publish, subjects: "audited.>"
		grants: {publish: "log.>"}, config: {to: log}}`, wrap("late")))
	s.Drivers = new(testcluster.Drivers())
	s.Drivers.Transform = append(s.Drivers.Transform, audit{})
	s.Start()
	nc := s.Connect()
	log := natsgo.Subscribe(t, nc, "log.>")
	natsgo.Publish(t, nc, "audited.a", "1")
	m := natsgo.Expect(t, log, "log.a", `["late",["early",1]]`)
	if by := m.Header.Get("Trellis-Published-By"); by != "audit" {
		t.Errorf("it is published by %q", by)
	}
}
